until grep -qs shipped acme.log; do sleep 0.2; done
cat acme.log
