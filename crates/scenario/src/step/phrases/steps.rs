//! Alternative phrasings of steps.

use crate::step::phrases::{AmbiguityHint, Synonym};

/// Reads `A from B` as a partition. `isolate` has this meaning only if the sides list every node.
pub(super) const PARTITION_SYNONYMS: Synonym =
    ("partition|isolate NODES from PEERS END", "partition $NODES | $PEERS");

pub(super) const SYNONYMS: &[Synonym] = &[
    ("VERB", "$verb"),
    // Time.
    ("after NUMBER UNIT", "after $NUMBER+$UNIT"),
    ("sleep NUMBER EOL", "wait $NUMBER+s"),
    ("sleep", "wait"),
    ("wait [for] NUMBER UNIT EOL", "wait $NUMBER+$UNIT"),
    ("wait for DURATION EOL", "wait $DURATION"),
    ("wait for|until redis-cli", "wait for redis-cli"),
    ("wait for|until pods [are] [ready] EOL", "wait for pods"),
    ("wait till WORD", "wait until $WORD"),
    ("wait for CONDITION", "wait until $CONDITION"),
    ("wait FIRST=cluster|all|nodes|slot|not", "wait until $FIRST"),
    ("wait NODE NEXT=is|becomes|sees|knows|state|role|running", "wait until $NODE $NEXT"),
    ("await", "wait until"),
    ("wait ANY within|timeout NUMBER UNIT EOL", "wait $ANY within $NUMBER+$UNIT"),
    ("wait ANY timeout DURATION EOL", "wait $ANY within $DURATION"),
    (
        "FAULT=kill|stop|segfault|pause|partition|cut|reboot|power-off ANY for NUMBER UNIT EOL",
        "$FAULT $ANY for $NUMBER+$UNIT",
    ),
    ("assert", "expect"),
    ("expect ANY for NUMBER UNIT EOL", "expect $ANY for $NUMBER+$UNIT"),
    (
        "expect ANY stay|stays|remain|remains [a] WORD for DURATION EOL",
        "expect $ANY is $WORD for $DURATION",
    ),
    (
        "expect ANY stay|stays|remain|remains [a] WORD of PEER for DURATION EOL",
        "expect $ANY is $WORD of $PEER for $DURATION",
    ),
    ("expect ANY within NUMBER UNIT EOL", "wait until $ANY within $NUMBER+$UNIT"),
    ("expect ANY within DURATION EOL", "wait until $ANY within $DURATION"),
    // Processes.
    ("kill [-s] -9|-kill|-sigkill|kill|sigkill", "kill"),
    ("kill [-s] -15|-term|-sigterm|term|sigterm", "stop"),
    ("kill [-s] -11|-segv|-sigsegv|segv|sigsegv", "segfault"),
    ("kill [-s] -stop|-sigstop|sigstop", "pause"),
    ("kill [-s] -cont|-sigcont|sigcont", "resume"),
    ("sigkill", "kill"),
    ("sigterm|terminate", "stop"),
    ("sigsegv", "segfault"),
    ("sigstop|freeze|suspend", "pause"),
    ("sigcont|unfreeze|unpause", "resume"),
    ("poweroff", "power-off"),
    ("power off", "power-off"),
    ("crash [node|nodes] NODES END", "kill $NODES"),
    ("crash all END", "kill all"),
    ("crash NUMBER COUNTED END", "kill $NUMBER $COUNTED"),
    (
        "ACTION=start|stop|kill|segfault|restart|pause|resume|reboot|power-off|isolate|log node|nodes NODES",
        "$ACTION $NODES",
    ),
    ("ACTION=start|stop|kill|restart|pause|resume all nodes", "$ACTION all"),
    (
        "ACTION=start|stop|kill|segfault|restart|pause|resume NODES after DURATION EOL",
        "after $DURATION $ACTION $NODES",
    ),
    ("logs", "log"),
    ("log NODE PIPE", "cat $NODE+/redis.log $PIPE"),
    // Kubernetes.
    ("kubectl ACTION=delete|drain|rollout", "$ACTION"),
    ("kubectl wait ANY --for=condition=ready|condition=ready MORE EOL", "wait for pods"),
    ("rollout restart", "rolling restart"),
    ("rolling-restart", "rolling restart"),
    ("rollout status ANY EOL", "wait for pods"),
    // The network.
    ("isolate [the] clients END", "cut clients <-> all"),
    ("partition|isolate NODES from [the] clients END", "cut clients <-> $NODES"),
    ("isolate NODES END", "partition $NODES | rest"),
    ("isolate NUMBER COUNTED END", "partition $NUMBER $COUNTED | rest"),
    ("isolate POD END", "partition $POD | rest"),
    ("partition|isolate NODES from [the] rest|others", "partition $NODES | rest"),
    ("isolate NODES from PEERS END", "cut $NODES <-> $PEERS"),
    PARTITION_SYNONYMS,
    ("heal [the] all|network|partition|partitions EOL", "heal"),
    // Names.
    ("let WORD = any primary", "let $WORD = any master"),
    ("let WORD = any slave", "let $WORD = any replica"),
    ("let WORD = primary of", "let $WORD = master of"),
    ("let WORD = slave of", "let $WORD = replica of"),
    ("let WORD = NODE FIRST ANY EOL", "let $WORD = $FIRST $ANY of $NODE"),
    ("let WORD = current epoch", "let $WORD = cluster_current_epoch"),
    ("let WORD = currentepoch|current-epoch", "let $WORD = cluster_current_epoch"),
    ("let WORD = config|my epoch", "let $WORD = cluster_my_epoch"),
    ("let WORD = configepoch|config-epoch|config_epoch", "let $WORD = cluster_my_epoch"),
    ("let WORD = SHORT", "let $WORD = cluster_+$short"),
    ("let WORD = FIELD on|from|at", "let $WORD = $field of"),
    // Redis commands.
    ("show|print|run NAME=cluster|info", "$NAME"),
    ("valkey-cli", "redis-cli"),
    ("valkey-server", "redis-server"),
    // Servers always run in the background, so `--daemonize yes` is redundant.
    ("redis-server ANY --daemonize yes", "redis-server $ANY"),
    ("redis-server --port PORT EOL", "redis-server $PORT+/redis.conf"),
    (
        "send NUMBER times KEYED WORD ANY WAY=on|via NODES EOL",
        "send $NUMBER times $way $NODES $KEYED $WORD $ANY",
    ),
    ("send KEYED WORD ANY WAY=on|via NODES EOL", "send $way $NODES $KEYED $WORD $ANY"),
    ("send NUMBER times KEYED WORD ANY on all EOL", "send $NUMBER times on all $KEYED $WORD $ANY"),
    ("send KEYED WORD ANY on all EOL", "send on all $KEYED $WORD $ANY"),
    ("send NUMBER times KEYED", "send $NUMBER times via any $KEYED"),
    ("send KEYED", "send via any $KEYED"),
    ("[cluster] failover [on] NODE [MODE=force|takeover] END", "on $NODE cluster failover $MODE"),
    ("failover MODE=force|takeover [on] NODE END", "on $NODE cluster failover $MODE"),
    ("NODE failover [MODE=force|takeover] END", "on $NODE cluster failover $MODE"),
    ("NODES REDIS", "on $NODES $REDIS"),
    ("REDIS ANY on NODES END", "on $NODES $REDIS $ANY"),
    ("REDIS ANY on all END", "on all $REDIS $ANY"),
    // These commands take a node ID, so a port or a name is replaced with that node's ID.
    (
        "on SUBJECT NAME=cluster SUB=forget|replicate|replicas LABEL END",
        "on $SUBJECT $NAME $SUB {+$LABEL+.id}",
    ),
    // These commands take no node argument, so a trailing node must be the target.
    (
        "NAME=cluster SUB=info|nodes|slots|shards|links|myid|bumpepoch|failover|reset \
         [MODE=force|takeover|soft|hard] [at|from|of|-p] NODES END",
        "on $NODES $NAME $SUB $MODE",
    ),
    ("NAME=info ANY NODES END", "on $NODES $NAME $ANY"),
    ("NAME=ping PORTS END", "on $PORTS $NAME"),
    ("NAME=role|dbsize|shutdown|save|bgsave|flushall NODES END", "on $NODES $NAME"),
    ("NAME=debug SUB=segfault NODES END", "on $NODES $NAME $SUB"),
];

/// Valid phrases that get a warning, because their author may have meant something else.
pub(super) const WARNINGS: &[AmbiguityHint] = &[
    (
        "partition NODES from PEERS END",
        "also cuts both sides off from all other nodes",
        "write `cut $NODES <-> $PEERS`, or `partition $NODES | $PEERS | rest` for three groups",
    ),
    (
        "expect|assert ANY NEGATION MORE within WORD [UNIT] EOL",
        "passes as soon as the condition holds once, which may be at once",
        "write `expect $ANY $NEGATION $MORE for $WORD$UNIT` if it must hold throughout, or start the step with `wait until`",
    ),
    (
        "expect|assert ANY not MORE stay|stays|remain|remains [a] WORD [of] [PEER] for",
        "must be false for the whole period, not just at some point",
        "write `wait until not … within DURATION`, or `expect not … is $WORD for DURATION`",
    ),
    ("kubectl|rollout ANY status MORE WATCH", "`$WATCH` is ignored", "write `wait for pods`"),
    (
        "info ANY FILLER=at|from|of|-p NODES END",
        "`$FILLER` is sent as the name of a section",
        "write `on $NODES` instead of `$FILLER $NODES`",
    ),
];

const MANAGER: &str = "this is a `redis-cli --cluster` command, not a step";

pub(super) const AMBIGUITY_HINTS: &[AmbiguityHint] = &[
    (
        "add-node|add|addnode|add_node|join",
        MANAGER,
        "declare the node in a `[[node]]`, `start 7006`, then \
         `redis-cli --cluster add-node 127.0.0.1:7006 127.0.0.1:7000` and `wait until 7006 joined`",
    ),
    (
        "reshard",
        MANAGER,
        "write `redis-cli --cluster reshard 127.0.0.1:7000 --cluster-from {7000.id} --cluster-to {7001.id} \
         --cluster-slots 100 --cluster-yes`",
    ),
    ("NAME=rebalance|fix", MANAGER, "write `redis-cli --cluster $name 127.0.0.1:7000`"),
    ("del-node|remove", MANAGER, "write `redis-cli --cluster del-node 127.0.0.1:7000 {7005.id}`"),
    (
        "create|form",
        MANAGER,
        "set `formed = true` in `[cluster]`, or write `redis-cli --cluster create …`",
    ),
    (
        "check|verify|ensure",
        "unknown step",
        "`expect CONDITION` asserts a condition; `redis-cli --cluster check 127.0.0.1:7000` checks the slots",
    ),
    (
        "promote NODE",
        "a replica is promoted by a failover",
        "write `cluster failover on $NODE`, or kill its master",
    ),
    (
        "failover|promote",
        "a manual failover must be sent to a replica",
        "write `cluster failover on 7003`, with the port of the replica",
    ),
    (
        "fail|down NODES",
        "a node can fail in several ways",
        "write `kill $NODES`, `pause $NODES` or `partition $NODES | rest`",
    ),
    ("disconnect|split|netsplit|block", "unknown step", "write `partition 7000 7003 | rest`"),
    ("reconnect|unpartition|unisolate|rejoin", "unknown step", "`heal` ends all partitions"),
    (
        "heal NODES EOL",
        "`heal` takes paths, not nodes",
        "`heal` alone ends all partitions; `heal 7000 <-> 7001` restores one path",
    ),
    (
        "recover|revive",
        "unknown step",
        "`restart` starts a dead node, `resume` continues a paused one, and `heal` ends a partition",
    ),
    (
        "reset NODE",
        "could mean the process or its cluster state",
        "write `restart $NODE` or `cluster reset on $NODE`",
    ),
    (
        "ACTION=stop|kill|crash|segfault|restart|pause|isolate [a|the|any|random] master|primary|replica|slave|owner",
        "expected a port",
        "write `$action 7000`, or `let victim = any master` and then `$action {victim}`",
    ),
    (
        "cut NODE PEER END",
        "expected `<->` or `->` between the nodes",
        "write `cut $NODE <-> $PEER`, or `->` for one direction",
    ),
    (
        "wait until ANY for DURATION EOL",
        "could mean a timeout or a period",
        "`within $DURATION` limits the wait; `expect $ANY for $DURATION` checks that it stays true",
    ),
    ("PROMPT", "unknown step", "`on 7000 cluster info` runs a command on a node"),
    (
        "show|print",
        "unknown step",
        "a Redis command prints its reply, `log 7000` prints a log, and `# TEXT` prints a comment",
    ),
    ("NAME=yes|no EOL", "input for redis-cli must start with `> `", "write `> $NAME`"),
    ("let WORD = id|myid of NODE", "an ID is written in braces", "write `let $WORD = {$NODE.id}`"),
    (
        "let WORD = epoch",
        "could mean currentEpoch or configEpoch",
        "write `cluster_current_epoch of 7000` for currentEpoch, or `cluster_my_epoch of 7000` for configEpoch",
    ),
    (
        "SUBJECT is|sees|knows|state|role",
        "this is a condition, not a step",
        "put `expect` or `wait until` before it",
    ),
    (
        "cluster is|ok|fail|down",
        "this is a condition, not a step",
        "put `expect` or `wait until` before it",
    ),
];
