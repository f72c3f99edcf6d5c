"""Connects to a broker that requires a client certificate, and prints the outcomes: URL CERTIFICATE OTHER_CERTIFICATE.

Each file has a self-signed certificate for the name broker.test, and its key. The broker has no
queue, so Unroutable shows that the connection was made.
"""

import asyncio
import json
import sys
from urllib.parse import urlencode

from magne_actors import Jobs, SendError

url, pem, other = sys.argv[1:]
good = {"ca_file": pem, "cert_file": pem, "key_file": pem, "server_name": "broker.test"}


def outcome(query=None, use_asyncio=False, timeout=60, **tls):
    jobs = Jobs(url + "?" + urlencode(query or {}), queue="none", timeout=timeout, tls=tls)
    try:
        return asyncio.run(jobs.asend("a")) if use_asyncio else jobs.send("a")
    except SendError as e:
        return type(e).__name__ + "".join(
            f": {cause}" for cause in ("certificate verify failed", "cannot read") if cause in str(e)
        )


print(
    json.dumps(
        {
            "options": outcome(**good),
            "asyncio": outcome(use_asyncio=True, **good),
            "query": outcome(
                {"cacertfile": pem, "certfile": pem, "keyfile": pem, "server_name_indication": "broker.test"}
            ),
            "other authority": outcome(**{**good, "ca_file": other}),
            "other name": outcome(**{**good, "server_name": "other.test"}),
            "other authority, pika's syntax": outcome(
                {"ssl_options": {"ca_certs": other, "certfile": pem, "keyfile": pem, "server_hostname": "broker.test"}}
            ),
            "no client certificate": outcome(timeout=0.3, ca_file=pem, server_name="broker.test"),
            "missing file": outcome(ca_file=pem + ".none"),
        }
    )
)
