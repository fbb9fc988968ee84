//! Writes actions as lines: plainly, or in one of the forms that runbooks use.

use super::Random;
use super::generate::{self, Action};
use super::setup::{Addresses, Layout, PASSWORD, Setup};

const OUTPUT_CHECK: &str = "expect not output contains Unrecognized";

#[derive(Clone)]
pub struct Line {
    pub text: String,
    pub reader: Reader,
}

/// The context that a line needs, which limits the steps that can be inserted before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    Shell,
    /// A session, which is reopened for this line after any other step.
    Session,
    /// The line is input for the previous command, or checks its output. Only a comment can come
    /// between them.
    PreviousLine,
}

pub fn texts(lines: &[Line]) -> Vec<String> {
    lines.iter().map(|line| line.text.clone()).collect()
}

/// Returns the lines of each action of a random script, in random forms.
pub fn random_script(setup: &Setup, random: &mut Random) -> Vec<Vec<Line>> {
    let actions = generate::script(setup, random);
    pasted(&actions, setup, random)
}

/// Returns the lines of each action, in random forms.
pub fn pasted(actions: &[Action], setup: &Setup, random: &mut Random) -> Vec<Vec<Line>> {
    // An open session would take such a step as its input.
    let is_bare_command =
        |action: &Action| matches!(action, Action::Step(line) if line == "cluster info");
    let must_exit = actions.iter().any(is_bare_command);
    let mut writer = Writer { setup, random, must_exit };
    actions.iter().map(|action| writer.action(action)).collect()
}

/// Returns the lines of an action without any pasted form.
pub fn plain(action: &Action, setup: &Setup) -> Vec<String> {
    match action {
        Action::Step(line) => vec![line.clone()],
        Action::Commands { node, commands } => {
            let address = format!("-h {} -p {}", setup.ip(*node), setup.port(*node));
            let options = required_options(setup, commands);
            commands.iter().map(|it| join(&["redis-cli", &address, &options, it])).collect()
        }
        Action::Manager { arguments, is_checked, .. } => {
            let options = required_options(setup, &[]);
            let mut lines = vec![join(&["redis-cli", &options, "--cluster", arguments])];
            if prompts(arguments) {
                lines.push("> yes".to_owned());
            }
            if *is_checked {
                lines.push(OUTPUT_CHECK.to_owned());
            }
            lines
        }
        Action::Process { verb, node } => vec![format!("{verb} {}", setup.name(*node))],
        Action::Pods(Some(node)) => vec![format!("delete pod {}", setup.name(*node))],
        Action::Pods(None) => vec!["rolling restart".to_owned()],
        Action::Sleep { millis } => vec![format!("wait {millis}ms")],
        Action::Line { prefix, actions } => {
            let steps: Vec<String> = actions.iter().flat_map(|it| plain(it, setup)).collect();
            vec![format!("{prefix}{}", steps.join(", "))]
        }
    }
}

/// Returns true if a line has a command of Compose that acts on every declared node.
pub fn uses_every_service(line: &str) -> bool {
    line.contains("compose") && !line.contains("cache-")
}

fn required_options(setup: &Setup, commands: &[String]) -> String {
    let follow = if commands.iter().any(|command| has_key(command)) { "-c" } else { "" };
    let password = if setup.has_password { format!("-a {PASSWORD}") } else { String::new() };
    join(&[follow, &password])
}

fn has_key(command: &str) -> bool {
    command.starts_with("set ") || command.starts_with("get ")
}

fn prompts(manager_arguments: &str) -> bool {
    ["create", "reshard", "fix"].iter().any(|name| manager_arguments.starts_with(name))
}

fn join(words: &[&str]) -> String {
    let words: Vec<&str> = words.iter().copied().filter(|word| !word.is_empty()).collect();
    words.join(" ")
}

fn attached(text: &str) -> Line {
    Line { text: text.to_owned(), reader: Reader::PreviousLine }
}

/// The place in which redis-cli runs.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    Host,
    /// A new container, with `docker run`.
    Toolbox,
    /// The node's container, with `exec`.
    Exec,
    /// The same, through `sh -c`.
    Script,
    /// The same, in an interactive shell.
    Shell,
}

impl Place {
    fn is_in_node(self) -> bool {
        matches!(self, Place::Exec | Place::Script | Place::Shell)
    }
}

struct Writer<'a> {
    setup: &'a Setup,
    random: &'a mut Random,
    /// Whether every session has to be closed.
    must_exit: bool,
}

impl Writer<'_> {
    fn action(&mut self, action: &Action) -> Vec<Line> {
        match action {
            Action::Step(text) => vec![Line { text: text.clone(), reader: Reader::Shell }],
            Action::Commands { node, commands } => self.commands(*node, commands),
            Action::Manager { node, arguments, is_checked } => {
                self.manager(*node, arguments, *is_checked)
            }
            Action::Line { prefix, actions } => {
                let steps: Vec<String> = actions.iter().map(|it| self.one_step(it)).collect();
                vec![Line { text: format!("{prefix}{}", steps.join(", ")), reader: Reader::Shell }]
            }
            Action::Process { .. } | Action::Pods(_) | Action::Sleep { .. } => {
                let text = self.one_step(action);
                if plain(action, self.setup) == [text.as_str()] {
                    return vec![Line { text, reader: Reader::Shell }];
                }
                vec![self.shell_line(&text)]
            }
        }
    }

    /// Writes an action in a form that can be a part of a line.
    fn one_step(&mut self, action: &Action) -> String {
        if !self.setup.has_names || self.random.one_in(5) {
            return plain(action, self.setup).remove(0);
        }
        match action {
            Action::Commands { node, commands } => {
                let options = required_options(self.setup, commands);
                join(&[&self.exec(*node), "redis-cli", &options, &commands[0]])
            }
            Action::Process { verb, node } => self.process(verb, *node),
            Action::Pods(Some(node)) => self.kubectl(&["delete", "pod", &self.setup.name(*node)]),
            Action::Pods(None) => self.kubectl(&["rollout", "restart", "statefulset/cache"]),
            Action::Sleep { millis } => format!("sleep {}", f64::from(*millis) / 1e3),
            Action::Step(_) | Action::Manager { .. } | Action::Line { .. } => {
                unreachable!("this action needs lines of its own")
            }
        }
    }

    fn process(&mut self, verb: &str, node: usize) -> String {
        let name = self.setup.name(node);
        if verb == "log" && self.random.one_in(2) {
            return self.kubectl(&["logs", &name]);
        }
        if verb == "start" && self.setup.spares == 0 && self.random.one_in(4) {
            // The other nodes are already running.
            return self.random.pick(&["docker compose up -d", "docker compose start"]).to_owned();
        }

        let tool = self.random.pick(&[
            "docker",
            "docker",
            "docker container",
            "podman",
            "docker compose",
            "docker-compose -f stack.yml",
        ]);
        let subcommand = match verb {
            "start" if tool.contains("compose") => self.random.pick(&["start", "up -d"]),
            "stop" => self.random.pick(&["stop", "stop -t 30", "stop --timeout=20"]),
            "restart" => self.random.pick(&["restart", "restart -t 30"]),
            "kill" => self.random.pick(&["kill", "kill -s KILL", "kill --signal=9"]),
            "resume" => "unpause",
            "log" => "logs",
            _ => verb,
        };
        format!("{tool} {subcommand} {name}")
    }

    /// Returns a kubectl command with global flags between any of its words.
    fn kubectl(&mut self, words: &[&str]) -> String {
        let mut words = words.to_vec();
        for _ in 0..self.random.below(3) {
            let flag = self.random.pick(&[
                "-n shop",
                "--namespace=shop",
                "--context staging",
                "--kubeconfig=/etc/kube.yml",
                "--as operator",
                "--request-timeout=30s",
            ]);
            words.insert(self.random.below(words.len() + 1), flag);
        }
        format!("kubectl {}", words.join(" "))
    }

    /// Returns the start of a command that runs a program in the container of `node`.
    fn exec(&mut self, node: usize) -> String {
        let name = self.setup.name(node);
        let flags = self.random.pick(&["-it", "-it", "-i -t", "-i"]);
        match self.random.below(6) {
            0 | 1 => format!("docker exec {flags} {name}"),
            2 => format!("docker container exec -u redis {flags} {name}"),
            3 => format!("docker compose exec {name}"),
            4 => self.kubectl(&["exec", flags, &name]) + " --",
            _ => self.kubectl(&["exec", &format!("pod/{name}"), "-c redis", flags]) + " --",
        }
    }

    fn place(&mut self) -> Place {
        use Place::{Exec, Host, Script, Shell, Toolbox};
        if !self.setup.has_names {
            return Host;
        }
        self.random.pick(&[Host, Host, Host, Toolbox, Exec, Exec, Exec, Script, Shell, Shell])
    }

    /// Returns the options that select `node`.
    fn endpoint(&mut self, node: usize, place: Place) -> String {
        let name = self.setup.name(node);
        let ip = self.setup.ip(node);
        let port = self.setup.port(node);
        let mut forms = vec![format!("-p {port} -h {ip}"), format!("-u redis://{ip}:{port}")];
        if self.setup.has_names {
            forms.push(format!("-h {name}"));
            forms.push(format!("-h {name}.cache.shop.svc.cluster.local -p {port}"));
        }
        if self.setup.addresses != Addresses::OwnHosts || place.is_in_node() {
            forms.push(format!("-p {port}"));
        }
        if place.is_in_node() && !self.random.one_in(3) {
            return String::new();
        }
        forms.swap_remove(self.random.below(forms.len()))
    }

    /// Returns redis-cli with its options for these commands.
    fn program(&mut self, node: usize, place: Place, commands: &[String]) -> String {
        let program = self.random.pick(&["redis-cli", "redis-cli", "redis-cli", "valkey-cli"]);
        let mut harmless = self.random.pick(&["", "", "", "--raw", "--no-auth-warning", "-n 0"]);
        if self.setup.has_timeout_option() && self.random.one_in(6) {
            harmless = "-t 3";
        }

        let endpoint = self.endpoint(node, place);
        let required = required_options(self.setup, commands);
        let mut options = [endpoint.as_str(), &required, harmless];
        options.rotate_left(self.random.below(3));
        join(&[program, &join(&options)])
    }

    /// Returns the line that runs `command` in `place`, once any shell is open.
    fn launch(&mut self, node: usize, place: Place, command: &str) -> String {
        match place {
            Place::Host | Place::Shell => command.to_owned(),
            Place::Toolbox => format!("docker run --rm -it --network host redis:7 {command}"),
            Place::Exec => format!("{} {command}", self.exec(node)),
            Place::Script => {
                let shell = self.random.pick(&["sh", "bash", "/bin/sh"]);
                let quote = self.random.pick(&['\'', '"']);
                format!("{} {shell} -c {quote}{command}{quote}", self.exec(node))
            }
        }
    }

    /// Opens and closes a shell around the lines, if they need one.
    fn within(&mut self, node: usize, place: Place, mut lines: Vec<Line>) -> Vec<Line> {
        if place == Place::Shell {
            let shell = self.random.pick(&["bash", "sh", "/bin/bash"]);
            let opening = format!("{} {shell}", self.exec(node));
            lines.insert(0, self.shell_line(&opening));
            let exit = self.random.pick(&["exit", "exit", "root@cache:/data# exit"]);
            lines.push(Line { text: exit.to_owned(), reader: Reader::Shell });
        }
        lines
    }

    fn commands(&mut self, node: usize, commands: &[String]) -> Vec<Line> {
        if required_options(self.setup, commands).is_empty() && self.random.one_in(10) {
            let name = self.setup.name(node);
            let start = if self.random.one_in(2) {
                format!("on {name}")
            } else {
                format!("beside {name}: redis-cli {}", self.endpoint(node, Place::Host))
            };
            let line = |command| Line { text: format!("{start} {command}"), reader: Reader::Shell };
            return commands.iter().map(line).collect();
        }

        let place = self.place();
        let program = self.program(node, place, commands);
        if place != Place::Script && self.random.one_in(2) {
            let lines = self.session(node, place, &program, commands);
            return self.within(node, place, lines);
        }

        let mut lines = Vec::new();
        for command in commands {
            let launch = self.launch(node, place, &format!("{program} {command}"));
            let pipe = self.random.pick(&["", "", "", "", "", " | cat", "|head -n 50"]);
            lines.push(self.shell_line(&format!("{launch}{pipe}")));
        }
        self.within(node, place, lines)
    }

    fn session(
        &mut self,
        node: usize,
        place: Place,
        program: &str,
        commands: &[String],
    ) -> Vec<Line> {
        let is_local = place.is_in_node() && !program.contains("-h ") && !program.contains("-u ");
        let host = if is_local { "127.0.0.1".to_owned() } else { self.setup.ip(node) };
        let prompt = format!("{host}:{}>", self.setup.port(node));
        let mut markers = vec![">", &prompt, &prompt];
        if self.setup.lists_addresses() || place.is_in_node() {
            markers.extend(["", ""]);
        }
        let marker = self.random.pick(&markers);

        // After another step, a bare command with a key is a step too, unless it needs the password.
        let has_keyed = commands.iter().any(|command| has_key(command));
        let is_fragile = marker.is_empty() && has_keyed && !self.setup.has_password;
        let reader =
            if marker == ">" || is_fragile { Reader::PreviousLine } else { Reader::Session };

        let launch = self.launch(node, place, program);
        let mut lines = vec![self.shell_line(&launch)];
        for command in commands {
            lines.push(Line { text: join(&[marker, command]), reader });
        }
        if self.must_exit || place == Place::Shell || self.random.one_in(2) {
            let exit = self.random.pick(&["exit", "quit"]);
            lines.push(Line { text: join(&[marker, exit]), reader });
        }
        lines
    }

    fn manager(&mut self, node: usize, arguments: &str, is_checked: bool) -> Vec<Line> {
        let place = self.place();
        let mut command =
            join(&["redis-cli", &required_options(self.setup, &[]), "--cluster", arguments]);
        let is_trib = !self.setup.has_password && place != Place::Toolbox && self.random.one_in(6);
        if is_trib {
            let program = self.random.pick(&["redis-trib.rb", "ruby ./redis-trib.rb"]);
            command = format!("{program} {}", arguments.replace("--cluster-", "--"));
        }

        // `--cluster-yes` does not answer the questions of `fix`, and `auto-wait` only answers a
        // runbook's `reshard`.
        let is_fix = arguments.starts_with("fix");
        let is_runbook = self.setup.lists_addresses() || place.is_in_node();
        let is_implied = self.setup.has_auto_wait
            && self.setup.layout != Layout::Loop
            && !is_fix
            && (is_runbook || arguments.starts_with("create"));
        let mut needs_answer = prompts(arguments) && !is_implied;
        if prompts(arguments) && !is_trib && self.random.one_in(3) {
            command.push_str(" --cluster-yes");
            needs_answer &= is_fix;
        }

        let mut answers = vec!["> yes", "yes", "echo yes |", "echo 'yes' |"];
        if !needs_answer {
            answers.extend([""; 6]);
        }
        let answer = self.random.pick(&answers);
        let launch = if !answer.ends_with('|') {
            self.launch(node, place, &command)
        } else if place == Place::Script && !answer.contains('\'') {
            self.launch(node, place, &format!("{answer} {command}"))
        } else {
            format!("{answer} {}", self.launch(node, place, &command))
        };

        let mut lines = vec![self.shell_line(&launch)];
        if answer.ends_with("yes") {
            lines.push(attached(answer));
        }
        if is_checked {
            lines.push(attached(OUTPUT_CHECK));
        }
        self.within(node, place, lines)
    }

    /// Adds the things that a shell ignores.
    fn shell_line(&mut self, command: &str) -> Line {
        let mut text = command.to_owned();
        let has_program = ["redis-cli", "docker", "kubectl"].iter().any(|it| text.starts_with(it));
        if has_program && self.random.one_in(8) {
            text.insert_str(
                0,
                self.random.pick(&["/usr/local/bin/", "sudo ", "sudo -E /usr/bin/"]),
            );
        }
        if self.random.one_in(8) {
            // In single quotes, a backslash would not continue the line.
            let unquoted = text.find(['\'', '"']).unwrap_or(text.len());
            if let Some(space) = text[..unquoted].rfind(' ') {
                text.insert_str(space, " \\\n   ");
            }
        }
        if self.random.one_in(5) {
            let prompts = ["$ ", "$ ", "me@bastion:~$ ", "[root@bastion redis]# ", "/data # "];
            text.insert_str(0, self.random.pick(&prompts));
        }
        if self.random.one_in(6) {
            let comments = [" # as above", " # it's quick", " # wait, restart | retry"];
            text.push_str(self.random.pick(&comments));
        }
        Line { text, reader: Reader::Shell }
    }
}
