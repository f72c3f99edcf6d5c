# Tasks of magne-actors. The beginning of magne-worker.sh is the manual.
. ./magne-worker.sh

# argument prints the first argument of the task, a number or a text without quotes and
# commas. With jq: jq -r '.args[0]'
argument() {
    sed -n 's/.*"args":\["\{0,1\}\([^],"]*\).*/\1/p'
}

hello() {
    echo "hello, $(argument)" # a line of the log
}

nap() {
    seconds=$(argument)
    case $seconds in '' | *[!0-9.]*) return 65 ;; esac # a dead letter: it would fail the next time, too
    sleep "$seconds"
}

magne_task hello
magne_task nap
magne_run
