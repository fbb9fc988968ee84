//! Tests for loading unmodified redis.conf files from any server version.

use sim_node::config::Config;

/// Loads a redis.conf and returns the first node's config and the loader's notes, or the rendered
/// error.
fn configured(conf: &str) -> Result<(Config, Vec<String>), String> {
    let files = |name: &str| match name {
        "redis.conf" => Ok(conf.as_bytes().to_vec()),
        "/etc/redis/common.conf" => Ok(b"cluster-node-timeout 3000\n".to_vec()),
        "points.conf" => Ok(b"save 900 1\nsave 300 10\n".to_vec()),
        "loop.conf" => Ok(b"include loop.conf\n".to_vec()),
        "conf.d/" => Ok(b"20.conf\n10.conf\nnotes.txt\n".to_vec()),
        "conf.d/10.conf" => Ok(b"cluster-node-timeout 1000\nappendonly yes\n".to_vec()),
        "conf.d/20.conf" => Ok(b"cluster-node-timeout 2000\n".to_vec()),
        "empty.d/" => Ok(Vec::new()),
        _ => Err("no such file".to_owned()),
    };
    let text = "redis-conf = \"redis.conf\"\n[cluster]\nmasters = 3\nformed = true\n[script]\nsteps = [\"wait 1s\"]\n";
    match sim_scenario::load_with("a.toml", text.as_bytes(), &[], &files) {
        Ok(plan) => Ok((plan.nodes[0].config.clone(), plan.notes)),
        Err(rejected) => Err(anstream::adapter::strip_str(&rejected.render()).to_string()),
    }
}

#[track_caller]
fn notes(conf: &str) -> String {
    configured(conf).unwrap_or_else(|error| panic!("{error}")).1.join("\n")
}

#[test]
fn redis_conf_loads_unmodified() {
    let conf = "# a comment\r\n\r\n  port 6379\nbind 10.0.0.1\nAppendOnly yes\nsave 900 1\nsave 300 10\n\
                include /etc/redis/common.conf\nlogfile \"\"\ntls-port 6380\nio-threads 4\nlatency-tracking yes\n\
                rename-command FLUSHALL \"\"\nrename-command KEYS \"\"\nrequirepass secret\n";
    let (config, notes) = configured(conf).unwrap_or_else(|error| panic!("{error}"));
    assert!(config.appendonly && config.port == 7_000);
    assert_eq!((config.node_timeout.0, config.save.len()), (3_000, 2));
    let note = "redis.conf: not modelled: tls-port, latency-tracking, rename-command";
    assert_eq!(config.get("requirepass").as_deref(), Some("hidden-1"));
    assert_eq!(notes, [note]);
    assert_eq!(configured("save \"\"\n").unwrap().0.save, []);
}

#[test]
fn errors_point_into_the_redis_conf() {
    let error = |conf: &str| configured(conf).unwrap_err();
    let typo = error("appendonly yes\nclutser-node-timeout 5000\n");
    assert!(
        typo.contains("redis.conf:2:1") && typo.contains("did you mean `cluster-node-timeout`?"),
        "{typo}"
    );
    assert!(error("appendonly maybe\n").contains("invalid value `maybe` for `appendonly`"));
    assert!(
        error("appendfsync sometimes\n").contains("invalid value `sometimes` for `appendfsync`")
    );
    assert!(error("save 900 1\nsave 60\n").contains("redis.conf:2:6"));
    assert!(error("save \"900\n").contains("unbalanced quotes in redis.conf"));
    assert!(error("\ninclude nowhere.conf\n").contains("redis.conf:2:1"));
    assert!(error("include loop.conf\n").contains("recursive `include`"));
    assert!(error("appendonly yes\n{ port: 6379 }\n").contains("invalid line in redis.conf"));
}

#[test]
fn unknown_directives_are_reported_once() {
    let conf = "array-slice-size 4096\narray-sparse-kmax 10\narray-sparse-kmin 5\nserver-cpulist 0-7\n\
                array-slice-size 1\nsearch-timeout 500\nsome-directive-of-next-year a b c\n";
    assert_eq!(
        notes(conf),
        "redis.conf: not modelled: array-slice-size, array-sparse-kmax, array-sparse-kmin, server-cpulist, \
         search-timeout, some-directive-of-next-year"
    );
}

#[test]
fn newer_values_of_irrelevant_directives_are_accepted() {
    let conf = "activedefrag yes\nmaxmemory-policy allkeys-lrm\nloglevel nothing\nnotify-keyspace-events nE\n\
                repl-diskless-load flushdb\nio-threads 256\n";
    assert_eq!(
        notes(conf),
        "redis.conf: not modelled: activedefrag yes, maxmemory-policy allkeys-lrm, loglevel nothing, \
         notify-keyspace-events nE, repl-diskless-load flushdb, io-threads 256"
    );
}

#[test]
fn save_directives_accumulate() {
    // The expected values come from CONFIG GET on 6.2.14. The exception is the last case, which
    // uses newer syntax.
    for (conf, points) in [
        ("save 900 1\nsave 300 10\n", "900 1 300 10"),
        ("save 900 1\nsave \"\"\nsave 60 1\n", "60 1"),
        ("save 900 1\nsave \"\"\n", ""),
        ("include points.conf\nsave 60 1\n", "60 1"),
        ("save 60 1\ninclude points.conf\n", "900 1 300 10"),
        ("save 60 1\ninclude points.conf\nsave 5 5\n", "900 1 300 10 5 5"),
        ("include points.conf\n", "900 1 300 10"),
        ("appendonly yes\n", "3600 1 300 100 60 10000"),
        ("save 900 1 300 10\n", "900 1 300 10"),
    ] {
        let (config, _) = configured(conf).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(config.get("save").as_deref(), Some(points), "{conf}");
    }
}

#[test]
fn include_glob_loads_files_in_name_order() {
    let (config, notes) = configured("include conf.d/*.conf\n").unwrap();
    assert_eq!((config.node_timeout.0, config.appendonly), (2_000, true));
    assert_eq!(notes, [""; 0]);
    assert_eq!(
        self::notes("include empty.d/*.conf\n"),
        "redis.conf: no files match empty.d/*.conf"
    );
}

#[test]
#[ignore = "slow"]
fn large_redis_conf_loads_in_linear_time() {
    // This takes minutes if duplicate detection or the spelling suggestions are quadratic.
    let saves: String = (1..=30_000).map(|second| format!("save {second} 1\n")).collect();
    let unknown: String =
        (0..2_000).map(|number| format!("module.option-{number} yes\n")).collect();
    let word = format!("{} yes\n", "long-".repeat(200_000));
    assert_eq!(configured(&saves).unwrap().0.save.len(), 30_000);
    assert!(notes(&(unknown + &word)).len() > 1_000_000);
}

#[test]
fn acl_users_are_refused_unless_they_repeat_requirepass() {
    let hash = "2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b";
    for conf in [
        "user default on nopass sanitize-payload ~* &* +@all\naclfile \"\"\n".to_owned(),
        format!("user default on #{hash} ~* &* +@all\nrequirepass secret\n"),
    ] {
        assert_eq!(notes(&conf), "");
    }
    for conf in [
        "user default on >secret ~* &* +@all\n",
        "user default on nopass ~* &* +@all -flushall\n",
        "user default on nopass ~* &* +@all\nrequirepass secret\n",
        "user app on >secret ~* &* +@all\n",
        "aclfile /etc/redis/users.acl\n",
    ] {
        let error = configured(conf).unwrap_err();
        assert!(error.contains("is not modelled") && !error.contains("secret"), "{error}");
    }
}
