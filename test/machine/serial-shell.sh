#!/usr/bin/env bash
# Runs in the guest, and executes the commands that guest.py sends to the second serial port.
# A command is one line with backslash escapes. The answer is its output, a NUL, its status and a newline.
exec <>/dev/ttyS1 >&0 2>&0
stty raw -echo
printf '\0%d\n' 0 # tells the host that the guest has booted
while IFS= read -r line; do
	printf -v script %b "$line"
	(
		set -e -o pipefail
		eval "$script"
	) </dev/null 2>&1 | tr -d '\0'
	printf '\0%d\n' "${PIPESTATUS[0]}"
done
