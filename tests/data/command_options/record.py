#!/usr/bin/env python3
"""Builds invocations from COMMAND DOCS, and records the class of each real server's reply in `classes.txt`.

    record.py PORT VERSION=/path/to/redis-server …

Every command and subcommand is invoked without options, with each option, and with each pair of options. All
invocations go to all servers, so the file also shows which options a version refuses. A line holds one class per version
and the invocation. The classes are:

    + : $ *   the RESP2 type of the reply
    _         a null
    ?         a syntax error, an unknown command or subcommand, or a wrong number of arguments
    -         any other error
    .         no reply

The lines that start with `setup` create the keys that each later invocation finds. Each server is a cluster of one node.
"""
import hashlib, itertools, os, re, socket, subprocess, sys, tempfile, time

PORT = int(sys.argv[1])
SERVERS = dict(argument.split("=") for argument in sys.argv[2:])
ID = "a" * 40
SCRIPT = "return(1)"
LIBRARY = r"#!lua\x20name=%s\x0aredis.register_function{function_name='%s',callback=function()return(1)end,flags={'no-writes'}}"
SETUP = [
    "SET {k}string 1", "HSET {k}hash a 1", "RPUSH {k}list 1 2", "SADD {k}set a", "ZADD {k}sorted-set 1 a",
    "GEOADD {k}geo 1 1 a", "PFADD {k}hyperloglog a", "XADD {k}stream 1-1 a 1", "XADD {k}stream 1-2 a 1",
    "XGROUP CREATE {k}stream a 0", "XREADGROUP GROUP a a COUNT 1 STREAMS {k}stream >",
    "SCRIPT LOAD " + SCRIPT, "FUNCTION LOAD REPLACE " + LIBRARY % ("a", "a"),
]
# These change more than keys, so each invocation gets a new server.
RESTARTS = re.compile(r"SHUTDOWN|BG|P?SYNC|HOTKEYS|BACKUP|TRIMSLOTS|CLIENT PAUSE|CONFIG SET|ACL SETUSER|CLUSTER "
                      r"(ADD|DEL|FLUSH|MEET|RESET|SET|BUMP|MIGRAT|REPLICATE|SYNC)")
REFUSED = re.compile(r"syntax error|unknown (sub)?command|wrong number of arguments", re.I)

# The values of arguments, as (pattern for "command token name", value). Numbers default to 1 and strings to `a`.
VALUES = [
    (r"^(restore\S*|rename\S*|copy|setnx|msetnx|sort) .* (key2|newkey|destination)$|^(restore\S*|migrate) .* keys?$", "{k}new"),
    (r"^(bitop|\S*store) .* (destkey|destination|dst)$|^georadius\S* STORE", "{k}new"),
    (r"^sort\S* .* key$", "{k}list"),
    (r" (by|get)-pattern$|^sort\S* .* pattern$", "{k}*"),
    (r"unix-time-seconds$", "4000000000"), (r"unix-time-milliseconds$", "4000000000000"),
    (r" (seconds|milliseconds)$", "1000"), (r" (min-idle-time|lowerbound|upperbound)$", "1"), (r" entries.added$", "9"),
    (r" num-vertices$", "3 0 0 0 2"),
    (r"^(xadd|xsetid) .* (id|last-id)$", "9-1"), (r"^xreadgroup .* id$", ">"), (r"^xread .* id$", "0"),
    (r"^x.* (id|lastid|max.deleted.*|stream-id|threshold)$", "1"), (r"^xrevrange .* end$", "+"), (r"^xrevrange .* start$", "-"),
    (r"^x.* start$", "-"), (r"^x.* end$", "+"), (r"^xgroup.create .* group(name)?$", "new"),
    (r"lex\S* .* min$", "[a"), (r"lex\S* .* max$", "[a"), (r"^z.* (min|max|start|stop)$", "1"),
    (r" encoding$", "u8"), (r"^(hset|hincr|lpos|lrem|linsert|set|mset|getset|append|del).* (value|element|pivot|\S*-value)$", "1"),
    (r"-digest$", "0123456789abcdef"), (r"^function.restore .* serialized-value$", "a"),
    (r" serialized-value$", r"\x00\xc0\x01\x09\x00\xf6\x8a\xb6\x7a\x85\x87\x72\x4d"),
    (r" script$", SCRIPT), (r" sha1$", "<sha1>"), (r" function-code$", LIBRARY % ("b", "b")),
    (r"^(\S*scan) .* cursor$", "0"), (r"scan .* type$", "string"), (r" (db|not-db|destination-db|index1|index2)$|^select ", "0"),
    (r" (host|ip|not-ip)$", "127.0.0.1"), (r"port$", "<port>"), (r" (ip:port|old-format|(not-)?l?addr)$", "127.0.0.1:1"),
    (r"username$", "default"), (r" (not-)?flags$", "N"), (r" (not-)?capa$", "r"), (r" capability$", "redirect"),
    (r" yes/no$", "yes"), (r" (node-id|node|importing|migrating)$", ID), (r" metric$", "key-count"),
    (r" category(name)?$", "read"), (r" rule$", "on"), (r" (command|command-name)$", "ping"), (r" section$", "server"),
    (r" parameter$", "hz"), (r"^config.set .* value$", "10"), (r" protover$", "2"), (r"^wait.* num", "0"), (r" path$", "/none"),
]


def pairs(items):
    return dict(zip(items[::2], items[1::2]))


def value(command, group, argument, token):
    subject = f"{command} {token} {argument['name']}"
    for pattern, text in VALUES:
        if re.search(pattern, subject) and (argument["type"] != "key" or text.startswith("{k}")):
            return text
    if argument["type"] == "key":
        return "{k}" + (group if any("{k}" + group in line for line in SETUP) else "string" if group != "array" else "new")
    return "a" if argument["type"] in ("string", "pattern") else "1"


def choices(arguments, path=(), in_oneof=False):
    """Yields the path of every optional argument and of every alternative."""
    for at, argument in enumerate(map(pairs, arguments)):
        if in_oneof or "+optional" in argument.get("flags", []) and argument["type"] != "oneof":
            yield path + (at,)
        yield from choices(argument.get("arguments", []), path + (at,), argument["type"] == "oneof")


def words(command, group, arguments, chosen, path=(), in_oneof=False):
    """Returns the words for the required arguments and for those on a chosen path."""
    arguments = list(enumerate(map(pairs, arguments)))
    wanted = lambda at: any(choice[: len(path) + 1] == path + (at,) for choice in chosen)
    if in_oneof:
        arguments = [each for each in arguments if wanted(each[0])] or arguments[:1]
    out = []
    for at, argument in arguments:
        if not in_oneof and "+optional" in argument.get("flags", []) and not wanted(at):
            continue
        token = argument.get("token")
        out += [] if token is None else (token or '""').split()
        if "arguments" in argument:
            out += words(command, group, argument["arguments"], chosen, path + (at,), argument["type"] == "oneof")
        elif argument["type"] != "pure-token":
            out.append(value(command, group, argument, token))
    return out


def invocations(docs):
    for command, doc in pairs(docs).items():
        doc = pairs(doc)
        yield from invocations(doc.get("subcommands", []))
        arguments = doc.get("arguments", [])
        options = list(choices(arguments))
        # Pairs add nothing for the commands that are out of scope, or for independent filters.
        has_pairs = doc["group"] not in ("module", "array") and command not in ("client|kill", "client|list")
        for count in range(3 if has_pairs else 2):
            for chosen in itertools.combinations(options, count):
                line = " ".join(command.upper().split("|") + words(command, doc["group"], arguments, chosen))
                yield line.replace(" 1 1 BYLEX", " [a [a BYLEX")


class Client:
    def __init__(self):
        self.socket = socket.create_connection(("127.0.0.1", PORT), timeout=10)
        self.file = self.socket.makefile("rb")

    def send(self, line):
        line = line.replace("<port>", str(PORT)).replace("<sha1>", SHA1)
        unescape = lambda word: re.sub(rb"\\x(..)", lambda match: bytes([int(match[1], 16)]), word.strip('"').encode())
        parts = [unescape(word) for word in line.split(" ")]
        self.socket.sendall(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%s\r\n" % (len(part), part) for part in parts))

    def read(self):
        line = self.file.readline()[:-2].decode("latin1")
        if line[:1] == "$" and line != "$-1":
            return self.file.read(int(line[1:]) + 2)[:-2].decode("latin1")
        return [self.read() for _ in range(int(line[1:]))] if line[:1] == "*" else line

    def call(self, line):
        self.send(line)
        return self.read()

    def classify(self, line):
        self.send(line)
        self.socket.settimeout(2)
        try:
            reply = self.file.readline().decode("latin1").strip()
        except (TimeoutError, ConnectionError):
            reply = ""
        return "_" if reply in ("$-1", "*-1") else "?" if reply[:1] == "-" and REFUSED.search(reply) else reply[:1] or "."


class Server:
    def __init__(self, program):
        self.program = program

    def __enter__(self):
        self.folder = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        with open(self.folder.name + "/nodes.conf", "w") as file:
            file.write(f"{ID} 127.0.0.1:{PORT}@{PORT + 10000},,shard-id={ID} myself,master - 0 0 0 connected 0-16383\n")
        with open(self.folder.name + "/redis.conf", "w") as file:
            file.write(f"bind 127.0.0.1\nport {PORT}\ncluster-enabled yes\nsave ''\n")
        self.process = subprocess.Popen([self.program, "./redis.conf"], cwd=self.folder.name, stdout=subprocess.DEVNULL)
        while self.process.poll() is None:
            try:
                return Client()
            except OSError:
                time.sleep(0.01)
        sys.exit(f"{self.program} did not start")

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.folder.cleanup()


def record(program, lines):
    classes = {}
    remaining = [line for line in lines if not RESTARTS.match(line)]
    while remaining:
        with Server(program) as admin:
            while "cluster_state:ok" not in admin.call("CLUSTER INFO"):
                time.sleep(0.1)
            while remaining:
                client, line = Client(), remaining.pop()
                setup = ["FLUSHALL", "FUNCTION FLUSH"] + SETUP
                for each in setup:
                    client.send(each)
                for each in setup:
                    client.read()
                classes[line] = client.classify(line)
                if classes[line] == ".":
                    # The server may have crashed.
                    print(f"{program}: no reply to {line}")
                    break
    for line in filter(RESTARTS.match, lines):
        with Server(program) as client:
            classes[line] = client.classify(line)
    return classes


SHA1 = hashlib.sha1(SCRIPT.encode()).hexdigest()
lines = set()
for program in SERVERS.values():
    with Server(program) as client:
        docs = client.call("COMMAND DOCS")
        lines.update(invocations(docs) if isinstance(docs, list) else [])
lines = sorted(lines)
recorded = [record(program, lines) for program in SERVERS.values()]
with open(os.path.join(os.path.dirname(__file__), "classes.txt"), "w") as file:
    print("versions", *SERVERS, file=file)
    show = lambda line: print("".join(each[line] for each in recorded), line.replace("<sha1>", SHA1), file=file)
    for line in filter(RESTARTS.match, lines):
        show(line)
    for line in SETUP:
        print("setup", line, file=file)
    for line in itertools.filterfalse(RESTARTS.match, lines):
        show(line)
