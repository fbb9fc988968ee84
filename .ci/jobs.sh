# Functions with which .ci/run runs commands and background jobs. The job NAME is the shell function
# job_NAME, and its output goes to target/NAME.log.

# The process ID of each job that has started, or "finished".
declare -A job_states=()

# Prints a command with the elapsed time, runs it, and prints its CPU time.
run() {
    printf '[%d:%02d] %s\n' $((SECONDS / 60)) $((SECONDS % 60)) "$*"
    # In this shell, `time` would also count the jobs that end meanwhile.
    (
        TIMEFORMAT="CPU %0U s user, %0S s system: ${*//%/%%}"
        time "$@" || exit
    )
}

# Installs packages from conda-forge, unless PROGRAM is already there.
# Usage: conda_install PREFIX PROGRAM[=VERSION] [PACKAGE...], where the default package is the program
conda_install() {
    local prefix=$1 program=$2
    shift 2
    if [ ! -x "$prefix/bin/${program%%=*}" ]; then
        run micromamba create --yes --quiet --prefix "$PWD/$prefix" --channel conda-forge --override-channels \
            "${@:-$program}"
    fi
}

# Starts a job in the background, at most once.
# Usage: start NAME NICENESS
start() {
    if [ -n "${job_states[$1]:-}" ]; then
        return
    fi
    mkdir -p target
    set -m # give the job a process group, so that stop_jobs also stops its children
    (
        # This fails if the caller's priority is already lower.
        renice -n "$2" -p $BASHPID >/dev/null 2>&1 || true
        TIMEFORMAT="CPU %0U s user, %0S s system: the job $1"
        time "job_$1"
    ) </dev/null >"target/$1.log" 2>&1 &
    job_states[$1]=$!
    set +m
}

# Waits for a job. If it failed, prints its log and exits.
finish() {
    local state=${job_states[$1]}
    if [ "$state" = finished ]; then
        return
    fi

    echo "waiting for the job \`$1\` (target/$1.log)"
    local status=0
    wait "$state" || status=$?
    job_states[$1]=finished
    if [ $status -ne 0 ]; then
        cat "target/$1.log"
        exit 1
    fi
    tail -n 2 "target/$1.log"
}

stop_jobs() {
    local state
    for state in "${job_states[@]}"; do
        if [ "$state" != finished ]; then
            kill -- "-$state" 2>/dev/null || true
        fi
    done
}
