# Checks the configuration, and deploys a new version of the model.
magne-actors check 2>&1 | { ! grep -i warning; }
magne-actors publish --wait embed '"hello"'
sed -i.old 's/version = 1/version = 2/' tasks.py
magne-actors worker restart
magne-actors publish --wait embed '"hello"'
magne-actors status --strict >&2
# A job that breaks its process becomes a dead letter, and the next job succeeds.
if magne-actors publish --wait embed '""' >&2; then exit 1; fi
magne-actors publish --wait embed '"bye"'
