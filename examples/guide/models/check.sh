# Checks the configuration, and deploys a new version of the model.
magne-actors check 2>&1 | { ! grep -i warning; }
magne-actors publish --wait embed '"hello"'
sed -i.old 's/version = 1/version = 2/' tasks.py
magne-actors worker restart
magne-actors publish --wait embed '"hello"'
magne-actors status --strict >&2
