#!/usr/bin/env python3
"""Records how real servers answer CONFIG GET and CONFIG SET for each of their directives.

    record_directives.py PORT VERSION=/path/to/redis-server … >directives.tsv

Each line has a name, the versions that it applies to, `listed` or `hidden` (from `CONFIG GET *`), the default in
cluster mode, and the replies to CONFIG SET with the default, with "x y!" and with -99999999999. Errors are shortened to
their reason. Hidden directives are taken from crates/node/tests/data/directives.txt.
"""
import collections, os, socket, subprocess, sys, tempfile, time

PORT = int(sys.argv[1])
KNOWN = os.path.dirname(os.path.abspath(__file__)) + "/../../../crates/node/tests/data/directives.txt"
# The values of these directives depend on how the server is started.
LOCAL = ["bind", "dir", "port"]


def read(file):
    line = file.readline()[:-2].decode()
    if line[0] == "*":
        return [read(file) for _ in range(int(line[1:]))]
    return file.read(int(line[1:]) + 2)[:-2].decode() if line[0] == "$" else line


def record(file):
    def ask(*words):
        file.write((f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words)).encode())
        file.flush()
        return read(file)

    listed = ask("CONFIG", "GET", "*")[::2]
    for name in sorted(set(listed) | {line.split("|")[0] for line in open(KNOWN)}):
        found = ask("CONFIG", "GET", name)
        if not found:
            continue
        fields = ["listed" if name in listed else "hidden"]
        if name not in LOCAL:
            fields.append(found[1])
            # Other values are not modelled for TLS, and one of them crashes Redis 8.2.
            for value in [found[1]] + ([] if name.startswith("tls-") else ["x y!", "-99999999999"]):
                reply = ask("CONFIG", "SET", name, value)
                ask("CONFIG", "SET", name, found[1])
                fields.append(reply.split(" - ", 1)[-1])
        yield name, fields


lines = collections.defaultdict(list)
for version, binary in (argument.split("=") for argument in sys.argv[2:]):
    with tempfile.TemporaryDirectory() as folder:
        options = ["--bind", "127.0.0.1", "--port", str(PORT), "--cluster-enabled", "yes"]
        server = subprocess.Popen([binary, *options], cwd=folder, stdout=subprocess.DEVNULL)
        try:
            time.sleep(2)
            for name, fields in record(socket.create_connection(("127.0.0.1", PORT)).makefile("rwb")):
                lines[(name, *fields)].append(version)
        finally:
            server.kill()
            server.wait()
for (name, *fields), versions in sorted(lines.items()):
    print(name, " ".join(versions), *fields, sep="\t")
