# The tasks that magne-actors runs. The SDK is documented at the top of magne-worker.sh.
. ./magne-worker.sh

# argument prints the job's first argument, which must be a number or a string without quotes or
# commas. If you have jq, use: jq -r '.args[0]'
argument() {
    sed -n 's/.*"args":\["\{0,1\}\([^],"]*\).*/\1/p'
}

hello() {
    echo "hello, $(argument)" # output goes to the magne-actors log
}

nap() {
    seconds=$(argument)
    case $seconds in '' | *[!0-9.]*) return 65 ;; esac # 65 sends the job to the dead-letter queue without a retry
    sleep "$seconds"
}

magne_task hello
magne_task nap
magne_run
