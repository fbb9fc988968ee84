//! The rows of every help text. A row replaces any earlier row with the same first word.

use super::HelpEntry;
use sim_core::Since;

const V6_2: Since = Since::redis(6, 2);
const V7_0: Since = Since::redis(7, 0);
const V7_2: Since = Since::redis(7, 2);
const V7_4: Since = Since::redis(7, 4).and_valkey(8, 0);
const V8_2: Since = Since::redis(8, 2).and_valkey(8, 0);
const REDIS_7_4: Since = Since::redis(7, 4);
const REDIS_8_4: Since = Since::redis(8, 4);
const REDIS_8_10: Since = Since::redis(8, 10);
const VALKEY_8: Since = Since::valkey(8, 0);
const VALKEY_8_1: Since = Since::valkey(8, 1);
const VALKEY_9: Since = Since::valkey(9, 0);
const VALKEY_9_1: Since = Since::valkey(9, 1);

const fn row(since: Since, syntax: &'static str, description: &'static str) -> HelpEntry {
    HelpEntry { since, syntax, description }
}

#[rustfmt::skip]
pub(super) const TOPICS: &[(&str, &[HelpEntry])] = &[
    ("acl", &[
        row(V6_2, "CAT [<category>]", "Names the categories, or the commands in one."),
        row(V6_2, "DELUSER <username> [<username> ...]", "Removes users."),
        row(V7_0, "DRYRUN <username> <command> [<arg> ...]", "Checks a command against a user's permissions."),
        row(V6_2, "GENPASS [<bits>]", "Makes up a random password."),
        row(V6_2, "GETUSER <username>", "Describes one user."),
        row(V6_2, "LIST", "Prints each user with its rules."),
        row(V6_2, "LOAD", "Reads the ACL file again."),
        row(V6_2, "LOG [<count> | RESET]", "Lists or clears the recent denials."),
        row(V6_2, "SAVE", "Writes the ACL file."),
        row(V6_2, "SETUSER <username> <attribute> [<attribute> ...]", "Applies rules to a user, who may be new."),
        row(VALKEY_9, "SETUSER <username> <rule> [<rule> ...]", "Applies rules to a user, who may be new."),
        row(V6_2, "USERS", "Names every user."),
        row(V6_2, "WHOAMI", "Names this connection's user."),
    ]),
    ("client", &[
        row(V6_2, "CACHING (YES|NO)", "Overrides OPTIN or OPTOUT for one command."),
        row(VALKEY_8, "CAPA <option> [options...]", "Declares what this client supports, such as REDIRECT."),
        row(V6_2, "GETNAME", "Prints this connection's name."),
        row(V6_2, "GETREDIR", "Identifies the client that gets this one's invalidations."),
        row(V6_2, "ID", "Prints this connection's ID."),
        row(VALKEY_8_1, "IMPORT-SOURCE (ON|OFF)", "Lets this connection see expired keys in import mode."),
        row(V6_2, "INFO", "Prints this connection's line of CLIENT LIST."),
        row(V6_2, "KILL <ip:port>\nKILL <option> <value> [<option> <value> [...]]",
            "Closes matching connections.\n\
             Filters: ADDR <ip:port>, LADDR <ip:port>, ID <client-id>, USER <username>,\n\
             TYPE (NORMAL|MASTER|REPLICA|PUBSUB), SKIPME (YES|NO)"),
        row(V7_4, "KILL <ip:port>\nKILL <option> <value> [<option> <value> [...]]",
            "Closes matching connections.\n\
             Filters: ADDR <ip:port>, LADDR <ip:port>, ID <client-id>, USER <username>,\n\
             TYPE (NORMAL|MASTER|REPLICA|PUBSUB), SKIPME (YES|NO), MAXAGE <maxage>"),
        row(VALKEY_9, "KILL <ip:port>\nKILL <option> <value> [<option> <value> [...]]",
            "Closes matching connections. The filters are those of LIST."),
        row(V6_2, "LIST [options ...]",
            "Describes the connections.\n\
             Filters: ID <client-id> ..., TYPE (NORMAL|MASTER|REPLICA|PUBSUB)"),
        row(VALKEY_8_1, "LIST [options ...]", "Describes the connections. The filters are those of KILL."),
        row(VALKEY_9, "LIST [options ...]",
            "Describes the connections.\n\
             Filters: ADDR <ip:port>, LADDR <ip:port>, ID <client-id>, USER <username>,\n\
             TYPE (NORMAL|PRIMARY|REPLICA|PUBSUB), SKIPME (YES|NO), MAXAGE <maxage>,\n\
             FLAGS <flags>, NAME <client-name>, IDLE <idle>, LIB-NAME <lib-name>,\n\
             LIB-VER <lib-version>, DB <db-id>, CAPA <capa>, IP <ip>"),
        row(V7_0, "NO-EVICT (ON|OFF)", "Exempts this connection from maxmemory-clients."),
        row(V7_2, "NO-TOUCH (ON|OFF)", "Keeps this connection's commands from counting as key accesses."),
        row(V6_2, "PAUSE <timeout> [WRITE|ALL]", "Holds commands for that many milliseconds."),
        row(V6_2, "REPLY (ON|OFF|SKIP)", "Turns replies on or off, or drops the next one."),
        row(V7_2, "SETINFO <option> <value>", "Records the LIB-NAME or LIB-VER of this client."),
        row(V6_2, "SETNAME <name>", "Labels this connection."),
        row(V6_2, "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]\n         [OPTIN] [OPTOUT] [NOLOOP]",
            "Requests an invalidation message when a key changes."),
        row(V6_2, "TRACKINGINFO", "Prints the settings of TRACKING."),
        row(V6_2, "UNBLOCK <clientid> [TIMEOUT|ERROR]", "Ends another client's blocking command."),
        row(V6_2, "UNPAUSE", "Ends a PAUSE early."),
    ]),
    ("cluster", &[
        row(V6_2, "ADDSLOTS <slot> [<slot> ...]", "Claims slots that have no owner."),
        row(V7_0, "ADDSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]", "Like ADDSLOTS, for ranges."),
        row(V6_2, "BUMPEPOCH", "Takes a new config epoch without a vote, unless it is already the highest."),
        row(VALKEY_9, "CANCELSLOTMIGRATIONS ALL", "Aborts this node's atomic slot exports."),
        row(V6_2, "COUNT-FAILURE-REPORTS <node-id>", "Counts the peers that currently report a node as failing."),
        row(V6_2, "COUNTKEYSINSLOT <slot>", "Counts this node's keys in a slot."),
        row(V6_2, "DELSLOTS <slot> [<slot> ...]", "Clears the owner of slots, in this node's view only."),
        row(V7_0, "DELSLOTSRANGE <start slot> <end slot> [<start slot> <end slot> ...]", "Like DELSLOTS, for ranges."),
        row(V6_2, "FAILOVER [FORCE|TAKEOVER]",
            "Replaces this replica's master. FORCE needs no master, and TAKEOVER no votes."),
        row(V6_2, "FLUSHSLOTS", "Gives up all slots. The node must have no keys."),
        row(V6_2, "FORGET <node-id>", "Drops a peer from this node's table, and bans it for a while."),
        row(V6_2, "GETKEYSINSLOT <slot> <count>", "Lists this node's keys in a slot."),
        row(VALKEY_9, "GETSLOTMIGRATIONS", "Lists current and past atomic migrations."),
        row(V6_2, "INFO", "Prints the state, the epochs and the message counters."),
        row(V6_2, "KEYSLOT <key>", "Computes a key's slot."),
        row(V7_0, "LINKS", "Lists the connections of the cluster bus."),
        row(V6_2, "MEET <ip> <port> [<bus-port>]", "Starts a handshake with another node."),
        row(VALKEY_9, "MIGRATESLOTS SLOTSRANGE start-slot end-slot [start-slot end-slot ...] NODE node-id \
            [SLOTSRANGE start-slot end-slot [start-slot end-slot ...] NODE node-id ...]",
            "Exports slots atomically."),
        row(REDIS_8_4, "MIGRATION IMPORT <start-slot end-slot [start-slot end-slot ...]> |\n          \
            STATUS [ID <task-id> | ALL] | CANCEL [ID <task-id> | ALL]",
            "Controls atomic slot migrations."),
        row(V6_2, "MYID", "Prints this node's ID."),
        row(V7_2, "MYSHARDID", "Prints the ID of this node's shard."),
        row(V6_2, "NODES", "Prints this node's view, with a line for each known node."),
        row(V6_2, "REPLICAS <node-id>", "Prints the lines of NODES for a master's replicas."),
        row(V6_2, "REPLICATE <node-id>", "Follows the given master."),
        row(V6_2, "RESET [HARD|SOFT]", "Forgets all peers and slots. HARD also replaces the ID and clears the epochs."),
        row(V6_2, "SAVECONFIG", "Writes nodes.conf now."),
        row(V6_2, "SET-CONFIG-EPOCH <epoch>", "Gives a new node its first config epoch."),
        row(V6_2, "SETSLOT <slot> (IMPORTING|MIGRATING|STABLE|NODE <node-id>)",
            "Opens, cancels or completes the migration of a slot."),
        row(V7_0, "SETSLOT <slot> (IMPORTING <node-id>|MIGRATING <node-id>|STABLE|NODE <node-id>)",
            "Opens, cancels or completes the migration of a slot."),
        row(V7_0, "SHARDS", "Lists each shard with its slots and nodes."),
        row(V8_2, "SLOT-STATS", "Prints counters for each of this node's slots."),
        row(V6_2, "SLOTS", "Lists each slot range with its master and replicas."),
    ]),
    ("command", &[
        row(V6_2, "(no subcommand)", "Like INFO, for every command."),
        row(V6_2, "COUNT", "Counts the commands."),
        row(V7_0, "DOCS [<command-name> ...]", "Prints the group and first release of commands."),
        row(V6_2, "GETKEYS <full-command>", "Picks out the arguments that are keys."),
        row(V7_0, "GETKEYSANDFLAGS <full-command>", "Like GETKEYS, with the kind of access to each."),
        row(V6_2, "INFO [<command-name> ...]", "Prints the arity, flags and key positions of commands."),
        row(V7_0, "LIST", "Names every command."),
    ]),
    ("config", &[
        row(V6_2, "GET <pattern>", "Reads the matching settings."),
        row(V6_2, "RESETSTAT", "Zeroes the counters of INFO."),
        row(V6_2, "REWRITE", "Stores the running settings in the config file."),
        row(V6_2, "SET <directive> <value>", "Changes a setting of the running server."),
    ]),
    ("debug", &[
        row(V6_2, "AOF-FLUSH-SLEEP <microsec>", "Delays each write to the AOF."),
        row(V6_2, "ASSERT", "Fails an assertion, which ends the process."),
        row(V6_2, "CHANGE-REPL-ID", "Starts a new replication history."),
        row(V6_2, "CONFIG-REWRITE-FORCE-ALL", "Stores every setting in the config file, even the defaults."),
        row(V6_2, "CRASH-AND-RECOVER <milliseconds>", "Restarts without saving."),
        row(V6_2, "DIGEST", "Hashes all keys and values."),
        row(V6_2, "DIGEST-VALUE <key> [<key> ...]", "Hashes the value of each key."),
        row(V6_2, "ERROR <string>", "Echoes the string as an error reply."),
        row(V6_2, "HTSTATS <dbid>", "Describes the buckets of a database."),
        row(V6_2, "HTSTATS-KEY <key>", "Describes the buckets of a value."),
        row(V6_2, "LOADAOF", "Rebuilds the data from the AOF."),
        row(V6_2, "LOG <message>", "Adds a log line."),
        row(V6_2, "LUA-ALWAYS-REPLICATE-COMMANDS <0|1>", "Chooses whether replicas get a script or its writes."),
        row(V6_2, "OBJECT <key>", "Describes how a value is stored."),
        row(V6_2, "OOM", "Fails an allocation, which ends the process."),
        row(V6_2, "PANIC", "Panics, which ends the process."),
        row(V6_2, "POPULATE <count> [<prefix>] [<size>]", "Fills the database with numbered keys."),
        row(V6_2, "PROTOCOL <type>", "Sends a sample of a RESP type."),
        row(V6_2, "RELOAD [MERGE] [NOFLUSH] [NOSAVE]", "Passes the data through an RDB file."),
        row(V6_2, "RESTART", "Saves and restarts."),
        row(V6_2, "SDSLEN <key>", "Prints the used and allocated size of a string."),
        row(V6_2, "SEGFAULT", "Accesses invalid memory, which ends the process."),
        row(V6_2, "SET-ACTIVE-EXPIRE <0|1>", "Turns background expiry off or on."),
        row(V6_2, "SET-SKIP-CHECKSUM-VALIDATION <0|1>", "Accepts RDB data with a wrong checksum."),
        row(V6_2, "SLEEP <seconds>", "Blocks the event loop."),
        row(V6_2, "STRINGMATCH-TEST", "Tries random glob patterns."),
        row(V6_2, "STRUCTSIZE", "Prints the sizes of internal types."),
        row(V6_2, "ZIPLIST <key>", "Dumps the layout of a compact value."),
    ]),
    ("function", &[
        row(V7_0, "DELETE <LIBRARY NAME>", "Removes one library."),
        row(V7_0, "DUMP", "Exports all libraries for RESTORE."),
        row(V7_0, "FLUSH [ASYNC|SYNC]", "Removes every library."),
        row(V7_0, "KILL", "Aborts a function that has not written yet."),
        row(V7_0, "LIST [LIBRARYNAME PATTERN] [WITHCODE]", "Describes the libraries and their functions."),
        row(V7_0, "LOAD [REPLACE] <FUNCTION CODE>", "Installs a library."),
        row(V7_0, "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]", "Imports the output of DUMP."),
        row(V7_0, "STATS", "Describes the engines, and any call in progress."),
    ]),
    ("latency", &[
        row(V6_2, "DOCTOR", "Comments on the recorded spikes."),
        row(V6_2, "GRAPH <event>", "Plots the spikes of an event."),
        row(V7_0, "HISTOGRAM [COMMAND ...]", "Counts the calls of each command by duration."),
        row(V6_2, "HISTORY <event>", "Lists the spikes of an event."),
        row(V6_2, "LATEST", "Lists the last spike of each event."),
        row(V6_2, "RESET [<event> ...]", "Discards recorded spikes."),
    ]),
    ("memory", &[
        row(V6_2, "DOCTOR", "Comments on the use of memory."),
        row(V6_2, "MALLOC-STATS", "Prints the allocator's own report."),
        row(V6_2, "PURGE", "Asks the allocator to release free pages."),
        row(V6_2, "STATS", "Breaks down the memory in use."),
        row(V6_2, "USAGE <key> [SAMPLES <count>]", "Estimates the size of a key in bytes."),
    ]),
    ("object", &[
        row(V6_2, "ENCODING <key>", "Names the data structure that holds a value."),
        row(V6_2, "FREQ <key>", "Prints a key's LFU counter."),
        row(V6_2, "IDLETIME <key>", "Prints the seconds for which a key has been unused."),
        row(V6_2, "REFCOUNT <key>", "Prints a value's reference count."),
    ]),
    ("pubsub", &[
        row(V6_2, "CHANNELS [<pattern>]", "Lists the channels with a subscriber on this node."),
        row(V6_2, "NUMPAT", "Counts the subscribed patterns."),
        row(V6_2, "NUMSUB [<channel> ...]", "Counts each channel's subscribers on this node."),
        row(V7_0, "SHARDCHANNELS [<pattern>]", "Like CHANNELS, for shard channels."),
        row(V7_0, "SHARDNUMSUB [<shardchannel> ...]", "Like NUMSUB, for shard channels."),
    ]),
    ("script", &[
        row(V6_2, "DEBUG (YES|SYNC|NO)", "Turns the debugger on or off."),
        row(VALKEY_9_1, "DEBUG (YES|SYNC|NO) [<engine_name>]", "Turns the debugger on or off."),
        row(V6_2, "EXISTS <sha1> [<sha1> ...]", "Tests which scripts are cached."),
        row(V6_2, "FLUSH [ASYNC|SYNC]", "Forgets all scripts."),
        row(V6_2, "KILL", "Aborts a script that has not written yet."),
        row(V6_2, "LOAD <script>", "Caches a script for EVALSHA."),
        row(VALKEY_8, "SHOW <sha1>", "Prints the source of a cached script."),
    ]),
    ("slowlog", &[
        row(V6_2, "GET [<count>]", "Lists the newest slow commands."),
        row(V6_2, "LEN", "Counts the entries."),
        row(V6_2, "RESET", "Discards the entries."),
    ]),
    ("xgroup", &[
        row(V6_2, "CREATE <key> <groupname> <id|$> [option]", "Adds a consumer group.\nOptions: MKSTREAM"),
        row(V7_0, "CREATE <key> <groupname> <id|$> [option]",
            "Adds a consumer group.\n\
             Options: MKSTREAM, ENTRIESREAD entries_read"),
        row(V6_2, "CREATECONSUMER <key> <groupname> <consumer>", "Adds a consumer."),
        row(V6_2, "DELCONSUMER <key> <groupname> <consumer>", "Drops a consumer and its pending entries."),
        row(V6_2, "DESTROY <key> <groupname>", "Drops a consumer group."),
        row(V6_2, "SETID <key> <groupname> <id|$>", "Moves a group's position in the stream."),
        row(V7_0, "SETID <key> <groupname> <id|$> [ENTRIESREAD entries_read]",
            "Moves a group's position in the stream."),
    ]),
    ("xinfo", &[
        row(V6_2, "CONSUMERS <key> <groupname>", "Describes each member of a group."),
        row(V6_2, "GROUPS <key>", "Describes each group of a stream."),
        row(V6_2, "STREAM <key> [FULL [COUNT <count>]", "Describes a stream."),
    ]),
    ("redis-cli", &[
        row(V6_2, "-h <hostname>", "Connects to this host instead of 127.0.0.1."),
        row(V6_2, "-p <port>", "Connects to this port instead of 6379."),
        row(V6_2, "-s <socket>", "Connects to a Unix socket."),
        row(V6_2, "-u <uri>", "Takes the address, credentials and database from a URI."),
        row(V7_4, "-t <timeout>", "Gives up connecting after that many seconds."),
        row(V7_4, "-4\n-6", "Chooses the preferred IP version."),
        row(V6_2, "-a <password>\n--pass <password>", "Authenticates with this password."),
        row(V6_2, "--user <username>", "Authenticates as this ACL user."),
        row(V6_2, "--askpass", "Prompts for the password."),
        row(V6_2, "--no-auth-warning", "Accepts a password in the arguments silently."),
        row(V6_2, "-n <db>", "Selects a database."),
        row(REDIS_8_4, "--name <name>", "Labels the connection."),
        row(V7_0, "-2", "Uses RESP2."),
        row(V6_2, "-3", "Uses RESP3."),
        row(V6_2, "-c", "Retries at the node that a redirect names."),
        row(V6_2, "-e", "Exits with 1 after an error reply."),
        row(V6_2, "-r <repeat>", "Sends the command that many times."),
        row(V6_2, "-i <interval>", "Sleeps that many seconds between repetitions."),
        row(V6_2, "-x", "Appends standard input as an argument."),
        row(V7_0, "-X", "Substitutes standard input for a tagged argument."),
        row(V6_2, "--quoted-input", "Unescapes the arguments."),
        row(V6_2, "--raw\n--no-raw", "Prints replies as plain bytes, or with types and quotes."),
        row(V6_2, "-d <delimiter>", "Separates the elements of a raw reply."),
        row(V6_2, "-D <delimiter>", "Ends each raw reply."),
        row(V6_2, "--csv", "Prints replies as CSV."),
        row(V7_0, "--json\n--quoted-json", "Prints replies as JSON. The second form escapes non-ASCII bytes."),
        row(V6_2, "--show-pushes <yn>", "Prints or hides push messages."),
        row(V6_2, "--stat", "Polls INFO and prints a row each time."),
        row(V6_2, "--latency\n--latency-history\n--latency-dist", "Times PINGs: in total, by interval, or as a chart."),
        row(REDIS_8_10, "--latency-percentiles <p1,p2,...>", "Adds percentiles to those times."),
        row(V6_2, "--intrinsic-latency <sec>", "Measures scheduling delays on this host."),
        row(V6_2, "--lru-test <keys>", "Generates traffic for testing eviction."),
        row(REDIS_8_4, "--vset-recall <key>\n--vset-recall-count <count>\n--vset-recall-ef <ef>\n--vset-recall-ele <count>",
            "Measures the accuracy of searches in a vector set."),
        row(V6_2, "--replica", "Prints the replication stream."),
        row(V6_2, "--rdb <filename>", "Downloads a snapshot."),
        row(V7_2, "--functions-rdb <filename>", "Downloads a snapshot without keys."),
        row(V6_2, "--pipe\n--pipe-timeout <n>", "Sends standard input as it is, and waits for the replies."),
        row(V6_2, "--scan", "Prints the name of each key."),
        row(V6_2, "--pattern <pat>\n--quoted-pattern <pat>", "Limits a scan to matching keys."),
        row(V7_2, "--count <count>", "Sets the page size of a scan."),
        row(V6_2, "--bigkeys", "Finds the longest values."),
        row(V6_2, "--memkeys\n--memkeys-samples <n>", "Finds the largest values in bytes."),
        row(REDIS_7_4, "--keystats\n--keystats-samples <n>\n--cursor <n>\n--top <n>",
            "Summarises the lengths and sizes of the values."),
        row(V6_2, "--hotkeys", "Finds the most used keys."),
        row(V6_2, "--eval <file>", "Runs a Lua file."),
        row(V6_2, "--ldb\n--ldb-sync-mode", "Debugs that file, in a fork or in the server itself."),
        row(V6_2, "--cluster <command> [args...] [opts...]", "Administers a cluster; see --cluster help."),
        row(V6_2, "--verbose", "Prints more detail."),
        row(V6_2, "--help", "Prints this list."),
        row(V6_2, "--version", "Prints the release."),
    ]),
    ("--cluster", &[
        row(V6_2, "create host1:port1 ... hostN:portN",
            "Forms a cluster from empty nodes.\n\
             --cluster-replicas <arg>"),
        row(V6_2, "check (host:port | host port)",
            "Looks for disagreements, open slots and slots without an owner.\n\
             --cluster-search-multiple-owners"),
        row(V6_2, "info (host:port | host port)", "Counts the keys, slots and replicas of each master."),
        row(V6_2, "fix (host:port | host port)",
            "Closes open slots, and assigns those without an owner.\n\
             --cluster-search-multiple-owners\n\
             --cluster-fix-with-unreachable-masters"),
        row(VALKEY_8, "fix (host:port | host port)",
            "Closes open slots, and assigns those without an owner.\n\
             --cluster-search-multiple-owners\n\
             --cluster-fix-with-unreachable-primaries"),
        row(V6_2, "reshard (host:port | host port)",
            "Moves slots to one master.\n\
             --cluster-from <arg>\n\
             --cluster-to <arg>\n\
             --cluster-slots <arg>\n\
             --cluster-yes\n\
             --cluster-timeout <ms>\n\
             --cluster-pipeline <arg>\n\
             --cluster-replace"),
        row(V6_2, "rebalance (host:port | host port)",
            "Spreads the slots by weight.\n\
             --cluster-weight <node1=w1...nodeN=wN>\n\
             --cluster-use-empty-masters\n\
             --cluster-timeout <ms>\n\
             --cluster-simulate\n\
             --cluster-pipeline <arg>\n\
             --cluster-threshold <arg>\n\
             --cluster-replace"),
        row(VALKEY_8, "rebalance (host:port | host port)",
            "Spreads the slots by weight.\n\
             --cluster-weight <node1=w1...nodeN=wN>\n\
             --cluster-use-empty-primaries\n\
             --cluster-timeout <ms>\n\
             --cluster-simulate\n\
             --cluster-pipeline <arg>\n\
             --cluster-threshold <arg>\n\
             --cluster-replace"),
        row(V6_2, "add-node new_host:new_port existing_host:existing_port",
            "Joins an empty node to the cluster.\n\
             --cluster-slave\n\
             --cluster-master-id <arg>"),
        row(VALKEY_8, "add-node new_host:new_port existing_host:existing_port",
            "Joins an empty node to the cluster.\n\
             --cluster-replica\n\
             --cluster-primary-id <arg>"),
        row(V6_2, "del-node host:port node_id", "Removes a node that has no slots."),
        row(V6_2, "call host:port command arg arg .. arg",
            "Sends a command to every node.\n\
             --cluster-only-masters\n\
             --cluster-only-replicas"),
        row(VALKEY_8, "call host:port command arg arg .. arg",
            "Sends a command to every node.\n\
             --cluster-only-primaries\n\
             --cluster-only-replicas"),
        row(V6_2, "set-timeout host:port milliseconds", "Changes cluster-node-timeout on every node."),
        row(V6_2, "import host:port",
            "Moves the keys of a standalone server into the cluster.\n\
             --cluster-from <arg>\n\
             --cluster-from-user <arg>\n\
             --cluster-from-pass <arg>\n\
             --cluster-from-askpass\n\
             --cluster-copy\n\
             --cluster-replace"),
        row(V6_2, "backup host:port backup_directory", "Downloads a snapshot of each master."),
        row(V6_2, "help", "Prints this list."),
        row(V6_2, "--cluster-yes", "Skips the confirmation."),
    ]),
];
