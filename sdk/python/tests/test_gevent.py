"""A sender in an application that gevent has patched."""

import subprocess
import unittest

from .test_pools import python_with_gevent
from .test_worker import PATIENCE, SDK_DIR

# Anonymous ciphers need no certificate.
FILLS_A_TLS_SOCKET = """
from gevent import monkey; monkey.patch_all()
import socket, ssl, threading
from unittest import mock
from pika.adapters.utils.selector_ioloop_adapter import SelectorIOServicesAdapter
from magne_actors import _url
from magne_actors._amqp import connection, connection_pool

client = connection_pool._parameters(_url.parse("amqps://broker.invalid/"), 1, False).ssl_options.context
server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
for context in client, server:
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers("aNULL:@SECLEVEL=0")

ours, theirs = socket.socketpair()
ours.setblocking(False)
data = bytes(range(256)) * (1 << 14)
is_written, received = threading.Event(), []

def broker():
    stream = server.wrap_socket(theirs, server_side=True)
    is_written.wait()
    received.append(stream.makefile("rb").read(len(data)))

def poll_until(condition):
    while not condition():
        loop.call_later(0.01, lambda: None)
        loop.poll()
        loop.process_timeouts()

threading.Thread(target=broker).start()
loop, done = connection._Loop(), mock.Mock()
loop.activate_poller()
SelectorIOServicesAdapter(loop).create_streaming_connection(mock.Mock, ours, done, client)
poll_until(lambda: done.called)
loop.write(done.call_args.args[0][0].write, data)
is_written.set()
poll_until(lambda: received)
print(received == [data])
"""


class Gevent(unittest.TestCase):
    def test_a_write_to_a_full_tls_socket_returns_and_is_finished_later(self) -> None:
        command = [python_with_gevent("pika"), "-B", "-c", FILLS_A_TLS_SOCKET]
        self.assertEqual(subprocess.check_output(command, cwd=SDK_DIR, timeout=PATIENCE), b"True\n")
