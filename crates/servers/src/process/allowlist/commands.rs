//! The commands allowed on a real server.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::LazyLock;

use crate::process::allowlist::{Allowlist, NotAllowed, check_printable, directives, is_listed};
use sim_core::Endpoint;

/// Commands that are safe with any arguments. The persistence commands only write to the server's
/// own directory.
const UNRESTRICTED: &str = "
    asking auth bgrewriteaof bgsave dbsize discard echo exec hello info lastsave lolwut monitor multi ping quit
    readonly readwrite reset role save select shutdown swapdb time unwatch wait waitaof watch

    copy del delex delifeq digest dump exists expire expireat expiretime flushall flushdb keys move persist pexpire
    pexpireat pexpiretime pttl randomkey rename renamenx restore restore-asking scan sort sort_ro touch ttl type unlink

    append decr decrby get getdel getex getrange getset incr incrby incrbyfloat lcs mget mset msetex msetnx psetex set
    setex setnx setrange stralgo strlen substr

    bitcount bitfield bitfield_ro bitop bitpos getbit setbit pfadd pfcount pfmerge

    hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen hmget hmset
    hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals

    blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset ltrim
    rpop rpoplpush rpush rpushx

    sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove spop srandmember srem
    sscan sunion sunionstore

    bzmpop bzpopmax bzpopmin zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard zinterstore zlexcount zmpop
    zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem zremrangebylex
    zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion zunionstore

    geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore

    xack xackdel xadd xautoclaim xclaim xdel xdelex xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim

    psubscribe publish punsubscribe spublish ssubscribe subscribe sunsubscribe unsubscribe
";

/// Container commands and their allowed subcommands. HELP is always allowed.
const SUBCOMMANDS: [(&str, &str); 16] = [
    ("acl", "cat deluser dryrun genpass getuser list log setuser users whoami"),
    (
        "client",
        "caching capa getname getredir id info kill list no-evict no-touch pause reply setinfo setname tracking
         trackinginfo unblock unpause",
    ),
    (
        "cluster",
        "addslots addslotsrange bumpepoch cancelslotmigrations count-failure-reports countkeysinslot delslots
         delslotsrange failover flushslots forget getkeysinslot getslotmigrations info keyslot links meet migrateslots
         migration myid myshardid nodes replicas replicate reset saveconfig set-config-epoch setslot shards slaves
         slot-stats slots",
    ),
    ("command", "count docs getkeys getkeysandflags info list"),
    ("config", "get resetstat rewrite set"),
    // DEBUG ERROR is excluded, because a forged MOVED reply could redirect `redis-cli -c` to any
    // host.
    (
        "debug",
        "assert change-repl-id digest digest-value loadaof log object oom panic populate protocol reload segfault
         set-active-expire sleep",
    ),
    ("function", "delete dump flush kill list stats"),
    ("latency", "doctor graph histogram history latest reset"),
    ("memory", "doctor malloc-stats purge stats usage"),
    ("module", "list"),
    ("object", "encoding freq idletime refcount"),
    ("pubsub", "channels numpat numsub shardchannels shardnumsub"),
    ("script", "exists flush kill"),
    ("slowlog", "get len reset"),
    ("xgroup", "create createconsumer delconsumer destroy setid"),
    ("xinfo", "consumers groups stream"),
];

/// Commands that run Lua scripts. They are refused like any other unlisted command, but with a more
/// specific error message.
const SCRIPT_COMMANDS: &str = "eval eval_ro evalsha evalsha_ro fcall fcall_ro";

impl Allowlist {
    /// Returns true if the command is allowed regardless of its arguments.
    #[must_use]
    pub(crate) fn is_unrestricted(name: &[u8]) -> bool {
        // Cache the set, since workloads call this for every command.
        static NAMES: LazyLock<BTreeSet<&[u8]>> =
            LazyLock::new(|| UNRESTRICTED.split_ascii_whitespace().map(str::as_bytes).collect());
        NAMES.contains(name.to_ascii_lowercase().as_slice())
    }

    /// Checks a command. The commands of a transaction are sent individually, so each is checked on
    /// its own.
    ///
    /// # Errors
    /// Returns an error if the command or subcommand is not allowed, or if it refers to a file or
    /// an address that is not part of the run.
    pub fn check_command(&self, words: &[impl AsRef<[u8]>]) -> Result<(), NotAllowed> {
        let Some(name) = words.first() else { return Ok(()) };
        if Allowlist::is_unrestricted(name.as_ref()) || is_empty_function_restore(words) {
            return Ok(());
        }

        let decoded: Vec<Cow<'_, str>> =
            words.iter().map(|word| String::from_utf8_lossy(word.as_ref())).collect();
        let name = decoded[0].to_ascii_lowercase();
        let arguments: Vec<&str> = decoded[1..].iter().map(AsRef::as_ref).collect();

        match name.as_str() {
            "replicaof" | "slaveof" if is_replicaof_no_one(&arguments) => {}
            "replicaof" | "slaveof" | "migrate" => {
                // Fewer arguments are safe, because the server rejects them with an arity error.
                if let [host, port, ..] = arguments[..] {
                    self.check_host_and_port(host, port)?;
                }
            }
            "failover" => {
                for [keyword, host, port] in arguments.array_windows() {
                    if keyword.eq_ignore_ascii_case("to") {
                        self.check_host_and_port(host, port)?;
                    }
                }
            }
            _ => self.check_container_command(&name, &arguments)?,
        }
        Ok(())
    }

    /// Checks a container command, such as CLUSTER. Any other command is refused.
    fn check_container_command(&self, name: &str, arguments: &[&str]) -> Result<(), NotAllowed> {
        let Some((_, allowed)) = SUBCOMMANDS.iter().find(|(container, _)| *container == name)
        else {
            return Err(command_not_allowed(name, is_listed(SCRIPT_COMMANDS, name)));
        };

        let Some((subcommand, arguments)) = arguments.split_first() else { return Ok(()) };
        let subcommand = subcommand.to_ascii_lowercase();
        if subcommand != "help" && !is_listed(allowed, &subcommand) {
            let is_script = matches!(name, "script" | "function");
            return Err(command_not_allowed(&format!("{name} {subcommand}"), is_script));
        }

        match (name, subcommand.as_str()) {
            ("config", "set") => {
                for pair in arguments.chunks(2) {
                    let value = pair.get(1).copied().unwrap_or_default();
                    directives::check(pair[0], value)?;
                }
            }
            // CONFIG REWRITE writes ACL rules to redis.conf, so they must not contain control
            // characters.
            ("acl", "setuser") => {
                for rule in arguments {
                    check_printable(rule, "an ACL rule")?;
                }
            }
            ("cluster", "meet") => self.check_cluster_meet(arguments)?,
            _ => {}
        }
        Ok(())
    }

    /// Checks the arguments of `CLUSTER MEET host port [bus-port]`.
    fn check_cluster_meet(&self, arguments: &[&str]) -> Result<(), NotAllowed> {
        let [host, port, optional @ ..] = arguments else { return Ok(()) };
        let node = self.check_host_and_port(host, port)?;

        let Some(bus_port) = optional.first() else { return Ok(()) };
        let cport = bus_port.parse().unwrap_or_default();
        self.check_endpoint(Endpoint { ip: Some(node.ip()), port: node.port(), cport, pport: 0 })
    }
}

/// Returns true for a FUNCTION RESTORE of an empty dump, which `--cluster add-node` sends. Such a
/// dump has only its RDB version and checksum, so it cannot contain code.
fn is_empty_function_restore(words: &[impl AsRef<[u8]>]) -> bool {
    const FOOTER_BYTES: usize = 10;
    let [name, subcommand, dump] = words else { return false };
    name.as_ref().eq_ignore_ascii_case(b"function")
        && subcommand.as_ref().eq_ignore_ascii_case(b"restore")
        && dump.as_ref().len() == FOOTER_BYTES
}

/// Returns true for the arguments of `REPLICAOF NO ONE`.
fn is_replicaof_no_one(arguments: &[&str]) -> bool {
    let [first, second] = arguments else { return false };
    first.eq_ignore_ascii_case("no") && second.eq_ignore_ascii_case("one")
}

fn command_not_allowed(command: &str, is_script: bool) -> NotAllowed {
    let reason = if is_script {
        "the commands that a script calls cannot be checked"
    } else {
        "not on the list of allowed commands"
    };
    NotAllowed::new(format!("`{}`", command.to_ascii_uppercase()), reason)
}
