# Runs jobs side by side, and reports the time of each. Sourced after `report.sh`.
#
# Job NAME is the function `run_NAME`. Its output goes to `ci/NAME.log` in the target folder, and is printed when it ends. A failed job does not stop
# the others. Lanes run as a pipeline and not with `&`, because background processes ignore Ctrl-C.

jobs_folder=$target/ci/jobs
rm -rf "$jobs_folder"
mkdir -p "$jobs_folder"
exec 3>&1

# lane JOB...: runs each of the jobs that no other lane has taken yet.
lane() (
    trap - ERR
    set +e
    TIMEFORMAT='%0R %0U %0S'
    for name in "$@"; do
        mkdir "$jobs_folder/$name" 2>/dev/null || continue
        log=$target/ci/$name.log
        printf '    started %s after %s; follow it in %s\n' "$name" "$(spent "$began")" "$log" >&3
        { time { (set -e && "run_$name") </dev/null >"$log" 2>&1 3>&-; }; } 2>"$jobs_folder/$name/times"
        status=$?
        [ $status = 0 ] || touch "$jobs_folder/$name/failed"
        printf '\n==> %s\n%s\n%s\n' "$name" "$(cat "$log")" "$(job_line "$name")" >&3
    done
)

# idle_lane JOB...: the same with the lowest priority. Its jobs get the time in which the others wait, so they must have no timeouts.
idle_lane() (
    local own=$BASHPID
    renice -n 19 -p "$own" >/dev/null
    lane "$@"
)

# The CPU time leaves out processes that the job does not wait for, such as the pods of a cluster.
job_line() {
    local real user system
    read -r real user system <"$jobs_folder/$1/times"
    printf '    %-12s %12s, CPU %12s' "$1" "$(duration "$real")" "$(duration $((user + system)))"
    [ ! -e "$jobs_folder/$1/failed" ] || printf '  FAILED'
    echo
}

# report_jobs JOB...: prints the table of times, and fails if a job did.
report_jobs() {
    local name failed=()
    printf '\n==> Times\n'
    for name in "$@"; do
        job_line "$name"
        [ ! -e "$jobs_folder/$name/failed" ] || failed+=("$name")
    done
    [ ${#failed[@]} = 0 ] || fail "${failed[*]}; the output is above, and in $target/ci"
}
