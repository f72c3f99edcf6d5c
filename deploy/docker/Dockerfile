# A Python application with magne-actors. Copy this file and .dockerignore next to your tasks.py, and run:
#
#   docker build --build-arg MAGNE_REF=main -t workers .
#   docker run --read-only --stop-timeout 40 -v jobs:/var/lib/magne-actors workers run tasks:worker
#
# The program and the SDK both come from MAGNE_REF, so leave magne-actors out of requirements.txt.
FROM golang:1.26 AS build
ARG MAGNE_REPOSITORY=https://github.com/magne-actors/magne-actors
# A tag, a branch or a full commit hash. Docker's cache does not notice that a branch has moved.
ARG MAGNE_REF=main
ENV CGO_ENABLED=0
WORKDIR /src
RUN git init -q && git fetch --depth 1 "$MAGNE_REPOSITORY" "$MAGNE_REF" && git checkout -q FETCH_HEAD
RUN go build -trimpath -ldflags=-w -o /out/ ./cmd/magne-actors

FROM python:3.13-slim
COPY --from=build /out/magne-actors /usr/local/bin/
COPY --from=build /src/sdk/python /opt/magne-sdk
RUN python3 -m pip install --no-cache-dir /opt/magne-sdk

WORKDIR /app
# This step fails without a .dockerignore, which keeps your local jobs and secrets out of the image.
COPY .dockerignore requirements*.txt ./
RUN if [ -f requirements.txt ]; then python3 -m pip install --no-cache-dir -r requirements.txt; fi
COPY . .
RUN if [ -e magne-data ] || [ -e .env ]; then echo "add magne-data and .env to .dockerignore" >&2; exit 1; fi

# The container may run under any uid. That user must be able to read the application, including a
# private magne.yaml, and to write to the state directory.
RUN chmod -R a+rX /app && install -d -m 1777 /var/lib/magne-actors
ENV MAGNE_STATE_DIR=/var/lib/magne-actors
VOLUME /var/lib/magne-actors
USER 65532:65532

# This form starts no shell, so magne-actors receives SIGTERM and shuts down gracefully.
ENTRYPOINT ["magne-actors"]
# This runs magne.yaml. Without one: CMD ["run", "tasks:worker"]. For Celery: CMD ["celery", "-A", "proj"]
CMD ["run"]
