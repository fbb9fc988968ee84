//! Alternative phrasings of conditions.

use crate::step::phrases::{AmbiguityHint, Synonym};

pub(super) const SYNONYMS: &[Synonym] = &[
    // Subjects.
    ("that", ""),
    ("NOT the", "$not"),
    ("NOT node|nodes NODES", "$not $NODES"),
    ("NOT all|every|each [running] node|nodes", "$not all"),
    ("NOT [all] [the] other|others node|nodes", "$not others"),
    ("NOT all others", "$not others"),
    ("NOT [all] slots [are] served [again]", "$not slot served"),
    ("NOT slots [are] not served", "$not not slot served"),
    ("NOT all agree", "$not nodes agree"),
    ("NOT nodes disagree", "$not not nodes agree"),
    ("no [running] node|nodes", "all not"),
    ("NOT [config] epochs [are] differ|different|unique|distinct", "$not epochs differ"),
    // Assertions on replies and output come first, so that later patterns do not rewrite the
    // expected text.
    ("NOT output has|includes|shows", "$not output contains"),
    ("NOT output [does] not contain|contains", "$not not output contains"),
    ("NOT NODES info ANY ==|is", "$not $NODES info $ANY ="),
    ("NOT NODE not info", "$not not $NODE info"),
    ("NOT WAY=on|via ANY == WORD END", "$not $way $ANY = $WORD"),
    ("NOT NAME=cluster SUB=info|nodes on NODES", "$not on $NODES $NAME $SUB"),
    ("NOT NAME=cluster SUB=info|nodes NODES", "$not on $NODES $NAME $SUB"),
    ("NAME=cluster SUB=info|nodes", "on all $NAME $SUB"),
    ("NOT NODES NAME=cluster SUB=info|nodes", "$not on $NODES $NAME $SUB"),
    ("NOT NODES NAME=get|dbsize|exists|ping", "$not on $NODES $NAME"),
    ("NOT KEYED WORD ANY WAY=on|via NODES", "$not $way $NODES $KEYED $WORD $ANY"),
    ("NOT KEYED", "$not via any $KEYED"),
    ("NUMBER times KEYED", "$NUMBER times via any $KEYED"),
    ("NOT NAME=dbsize|ping on NODES", "$not on $NODES $NAME"),
    // The state of the cluster.
    ("NOT cluster_state|cluster ANY on NODES END", "$not $NODES state $ANY"),
    ("NOT cluster_state", "$not cluster"),
    ("NOT cluster is|becomes|goes|state|still|back|=|==", "$not cluster"),
    ("NOT cluster to be|become|go", "$not cluster"),
    ("NOT cluster to recover", "$not cluster healthy"),
    ("NOT cluster to settle|stabilise|stabilize", "$not cluster settles"),
    (
        "NOT cluster [has] settle|settled|stable|stabilises|stabilizes|stabilised|stabilized [again]",
        "$not cluster settles",
    ),
    ("NOT cluster settles again|down", "$not cluster settles"),
    ("NOT cluster not|!= fail|fails|failed|down", "$not all not state fail"),
    ("NOT cluster not|!=", "$not not cluster"),
    ("NOT cluster ok|up [again]", "$not cluster ok"),
    ("NOT cluster [has] healthy|recovers|recovered [again]", "$not cluster healthy"),
    ("NOT cluster fail|fails|failed|down", "$not cluster fail"),
    ("NOT cluster has NUMBER node|nodes", "$not all knows $NUMBER"),
    ("NOT cluster size", "$not cluster_size"),
    ("SUBJECT [sees|reports|says|thinks] [the] cluster|cluster_state", "$SUBJECT state"),
    ("SUBJECT state is|as|state|=|==", "$SUBJECT state"),
    ("SUBJECT state not|!=", "$SUBJECT not state"),
    ("SUBJECT state ok|up|healthy", "$SUBJECT state ok"),
    ("SUBJECT state fail|failed|down", "$SUBJECT state fail"),
    // Slots.
    ("NOT slots", "$not slot"),
    ("NOT slot WORD [is|are] owned|served by", "$not slot $WORD owner"),
    ("NOT slot WORD belong|belongs|move|moves|moved to", "$not slot $WORD owner"),
    ("NOT slot WORD is|are on", "$not slot $WORD owner"),
    ("NOT slot WORD owner is|=|==", "$not slot $WORD owner"),
    ("NOT owner of slot|slots WORD is|=|==", "$not slot $WORD owner"),
    ("NOT NODE owns|serves|has slot|slots WORD", "$not slot $WORD owner $NODE"),
    ("NOT NODE not own|serve slot|slots WORD", "$not not slot $WORD owner $NODE"),
    ("SUBJECT own|owns|serve|serves|have|has no slots", "$SUBJECT owns 0 slots"),
    (
        "SUBJECT own|owns|serve|serves|have|has [TEST=<|<=|>|>=] NUMBER slot|slots",
        "$SUBJECT owns $TEST $NUMBER slots",
    ),
    // Drop auxiliary verbs, and move `not` in front of the main verb.
    ("SUBJECT do|does|to", "$SUBJECT"),
    ("SUBJECT no longer", "$SUBJECT not"),
    ("SUBJECT still|now", "$SUBJECT"),
    (
        "SUBJECT [has|have] join|joins|joined|rejoin|rejoins|rejoined [the] [cluster]",
        "$SUBJECT joined",
    ),
    ("SUBJECT has|have been|become", "$SUBJECT is"),
    ("SUBJECT be|are|become|becomes|became", "$SUBJECT is"),
    ("SUBJECT is not", "$SUBJECT not is"),
    ("SUBJECT is no longer", "$SUBJECT not is"),
    ("SUBJECT is a|the|now|still|new|marked|flagged|as", "$SUBJECT is"),
    ("SUBJECT is WORD again", "$SUBJECT is $WORD"),
    // Roles, as reported by the node itself.
    ("NOT role of NODES", "$not $NODES role"),
    ("NOT master|primary of NODE is PEER", "$not $NODE sees myself replica of $PEER"),
    ("NOT NODE is master|primary|owner of slot|slots WORD", "$not slot $WORD owner $NODE"),
    ("SUBJECT [has] takes|taken over END", "$SUBJECT sees myself master"),
    ("SUBJECT has|have|reports|report|shows NAME=role|state|cluster_state", "$SUBJECT $NAME"),
    ("SUBJECT has|have|reports|report|shows FIELD", "$SUBJECT $field"),
    (
        "SUBJECT has NUMBER replica|replicas|slave|slaves END",
        "$SUBJECT info connected_slaves = $NUMBER",
    ),
    ("SUBJECT role !=", "$SUBJECT not role"),
    ("SUBJECT role is not", "$SUBJECT not role"),
    (
        "SUBJECT [role] [is|=|==] 'master|masters|primary|primaries END",
        "$SUBJECT sees myself master",
    ),
    ("SUBJECT [role] [is|=|==] 'replica|replicas|slave|slaves END", "$SUBJECT sees myself replica"),
    ("SUBJECT is promoted [to] [master|primary] END", "$SUBJECT sees myself master"),
    ("SUBJECT [is] replica|replicas|slave|slaves of", "$SUBJECT sees myself replica of"),
    (
        "SUBJECT [is] replicates|replicate|replicating|follows|follow|replicaof|slaveof [from] PEER",
        "$SUBJECT sees myself replica of $PEER",
    ),
    ("NOT NODE [is] master|primary of PEERS", "$not $PEERS sees myself replica of $NODE"),
    ("NODE not is master|primary of PEERS", "$PEERS not sees myself replica of $NODE"),
    // Processes.
    ("SUBJECT [is] running|up|alive END", "$SUBJECT running"),
    ("SUBJECT [is] stopped END", "$SUBJECT stopped"),
    // FAIL is broadcast to all nodes, so these phrases do not need to name an observer. This does
    // not apply to PFAIL, which is local to one node.
    ("not NODES [is|has] fail|failed|fails END", "others not sees $NODES fail"),
    ("NODES not [is|has] fail|failed END", "others not sees $NODES fail"),
    ("NODES has not failed END", "others not sees $NODES fail"),
    ("NODES [is|has|have] fail|failed|fails END", "others sees $NODES fail"),
    // One node's view of another.
    ("SUBJECT suspects|suspect PEERS END", "$SUBJECT sees $PEERS pfail"),
    ("SUBJECT has marked|flagged PEERS", "$SUBJECT sees $PEERS"),
    (
        "SUBJECT see|sees|mark|marks|flag|flags|considers|reports|thinks [node] PEERS",
        "$SUBJECT sees $PEERS",
    ),
    ("SUBJECT sees itself", "$SUBJECT sees myself"),
    ("SUBJECT sees PEERS as|is|a|the|flagged|marked", "$SUBJECT sees $PEERS"),
    ("SUBJECT sees PEERS not", "$SUBJECT not sees $PEERS"),
    ("SUBJECT sees PEERS 'fail?|pfail|suspected", "$SUBJECT sees $PEERS pfail"),
    ("SUBJECT sees PEERS 'fail|failed", "$SUBJECT sees $PEERS fail"),
    ("SUBJECT sees PEERS ok|up|healthy|alive", "$SUBJECT sees $PEERS ok"),
    ("SUBJECT sees PEERS master|masters|primary", "$SUBJECT sees $PEERS master"),
    ("SUBJECT sees PEERS replica|replicas|slave|slaves", "$SUBJECT sees $PEERS replica"),
    (
        "SUBJECT sees PEERS FLAG=connected|disconnected|handshake|unknown",
        "$SUBJECT sees $PEERS $flag",
    ),
    ("SUBJECT know|knows NUMBER nodes", "$SUBJECT knows $NUMBER"),
    ("SUBJECT know|knows", "$SUBJECT knows"),
    // Fields of CLUSTER INFO and INFO.
    ("NOT [cluster] current epoch", "$not cluster_current_epoch"),
    ("NOT currentepoch|current-epoch", "$not cluster_current_epoch"),
    ("NOT config|my epoch", "$not cluster_my_epoch"),
    ("NOT configepoch|config-epoch|config_epoch", "$not cluster_my_epoch"),
    ("NOT SHORT", "$not cluster_+$short"),
    ("NOT FIELD of|on NODES", "$not $NODES $field"),
    ("NOT FIELD ANY on NODES END", "$not $NODES $field $ANY"),
    ("NOT FIELD", "$not all $field"),
    ("SUBJECT [has] current epoch", "$SUBJECT cluster_current_epoch"),
    ("SUBJECT currentepoch|current-epoch", "$SUBJECT cluster_current_epoch"),
    ("SUBJECT [has] config|my epoch", "$SUBJECT cluster_my_epoch"),
    ("SUBJECT configepoch|config-epoch|config_epoch", "$SUBJECT cluster_my_epoch"),
    ("SUBJECT SHORT", "$SUBJECT cluster_+$short"),
    ("SUBJECT FIELD !=", "$SUBJECT not $field ="),
    ("SUBJECT FIELD is not", "$SUBJECT not $field ="),
    ("SUBJECT FIELD [is|==|=] TEST=<|<=|>|>=", "$SUBJECT $field $TEST"),
    ("SUBJECT FIELD is|==|=", "$SUBJECT $field ="),
    ("SUBJECT INFO WORD END", "$SUBJECT info $info = $WORD"),
    ("SUBJECT INFO", "$SUBJECT info $info"),
];

const LISTED_OWNER: &str = "also holds while the owner is down";

/// Phrases that suggest more than their canonical form checks.
pub(super) const WARNINGS: &[AmbiguityHint] = &[
    (
        "NODE serves slot|slots WORD",
        LISTED_OWNER,
        "write `$NODE owns slots $WORD and cluster is healthy`",
    ),
    (
        "slot|slots WORD [is|are] served by NODE",
        LISTED_OWNER,
        "write `$NODE owns slots $WORD and cluster is healthy`",
    ),
];

const TWO_EPOCHS: &str = "could mean currentEpoch or configEpoch";
const QUOTE_KEY: &str = "this is a Redis Cluster term; quote it if you mean a key";

pub(super) const AMBIGUITY_HINTS: &[AmbiguityHint] = &[
    (
        "ANY stay|stays|remain|remains|never|always",
        "expected a plain condition and a period",
        "write `expect CONDITION for DURATION`, as in `expect cluster is ok for 20s`",
    ),
    (
        "not NAME=cluster SUB=info|nodes",
        "could mean no node, or not every node",
        "name one node: `not on 7000 $NAME $SUB …`",
    ),
    (
        "NOT NODES not info",
        "could mean none of these nodes, or not all of them",
        "write a step for each node",
    ),
    (
        "NOT NODE [not] [is] pfail|fail?|suspected",
        "PFAIL is the view of a single node",
        "name the observer: `OBSERVER sees $NODE pfail`",
    ),
    (
        "NOT NODE [not] [is] down|dead|crashed|killed|unreachable END",
        "could mean the process or the cluster's view of it",
        "`$NODE stopped` tests the process; `$NODE is fail` tests that the other nodes have marked it FAIL",
    ),
    (
        "NOT NODE [not] [is] ok|healthy|back|online|recovered END",
        "could mean the process, its cluster state or the cluster's view of it",
        "write `$NODE running`, `$NODE state ok` or `all sees $NODE ok`",
    ),
    (
        "SUBJECT sees PEERS down|dead|unreachable|failing",
        "could mean PFAIL or FAIL",
        "write `$SUBJECT sees $PEERS pfail` for a suspicion, or `$SUBJECT sees $PEERS fail` once a majority agrees",
    ),
    (
        "SUBJECT [has] epoch",
        TWO_EPOCHS,
        "write `$SUBJECT cluster_current_epoch` for currentEpoch, or `$SUBJECT cluster_my_epoch` for configEpoch; \
         a key named epoch needs quotes",
    ),
    (
        "NOT epoch",
        TWO_EPOCHS,
        "write `7000 cluster_current_epoch > 6` for currentEpoch, or `7000 cluster_my_epoch > 6` for configEpoch",
    ),
    (
        "NOT cluster has NUMBER masters",
        "could mean all masters or only those with slots",
        "`cluster_size = $NUMBER` counts the masters that own slots",
    ),
    (
        "NOT NODES [is|are|has|have] synced|synchronised|synchronized END",
        "could mean the first sync or the latest write",
        "`wait until cluster settles` waits for the first sync; `$NODES master_link_status = up` checks the link",
    ),
    ("SUBJECT role", QUOTE_KEY, "write `$SUBJECT is master` or `$SUBJECT is replica`"),
    (
        "SUBJECT flags",
        QUOTE_KEY,
        "write `$SUBJECT is master`, `$SUBJECT is replica`, or `$SUBJECT sees PEER fail` for the flags of a peer",
    ),
    (
        "SUBJECT [has|owns|serves] [NUMBER] slots",
        "expected a range or a number of slots",
        "write `$SUBJECT owns slots 0-999` or `$SUBJECT owns 1000 slots`; a key named slots needs quotes",
    ),
    (
        "SUBJECT is",
        "unknown node property",
        "use `is master`, `is replica`, `is replica of NODE`, `is fail`, `is running` or `is stopped`",
    ),
    (
        "NOT [the] failover",
        "a failover is an event, not a condition",
        "check its result instead: `7003 is master` or `slot 0 owner 7003`",
    ),
    (
        "NOT output contains WORD WORD",
        "the text is more than one word",
        "put it in quotes: `output contains 'two words'`",
    ),
];
