# A worker in shell: packs directories.
. ../../sdk/sh/magne-worker.sh # or copy the SDK file next to this one

# argument N prints the task's Nth argument, which must be a string without quotes.
# With jq: jq -r ".args[$1]" "$body"
argument() {
    sed -n 's/.*"args":\[\([^]]*\)\].*/\1/p' "$body" | cut -d '"' -f "$((2 * $1))"
}

# archive SOURCE TARGET packs a directory.
archive() {
    body=$(mktemp)
    trap 'rm -f "$body"' EXIT
    cat >"$body"
    source=$(argument 1)
    target=$(argument 2)
    [ -d "$source" ] || return 65 # a retry would not help, so dead-letter the job
    magne_progress 1 "packing $source"
    tar -czf "$target.partial" -C "$source" .
    mv "$target.partial" "$target"
    echo "packed $source" # appears in the instance's log
    printf '{"bytes":%d}' "$(wc -c <"$target")" >&4
}

magne_task archive
magne_run
