// Package testenv starts private RabbitMQ nodes for tests, benchmarks and the demo.
//
// A test asks for the node that its test binary shares, and for a unique queue name:
//
//	func TestMain(m *testing.M) { os.Exit(testenv.Main(m).Run()) }
//
//	func TestConsume(t *testing.T) {
//		url, queue := testenv.RabbitMQ(t), testenv.Name(t)
//		...
//	}
//
// The first test that asks for the shared node boots it, which takes about five seconds, and Main
// stops it. If MAGNE_TEST_AMQP_URL is set, tests use that broker instead. If RabbitMQ is not
// installed, the test is skipped, or fails when CI=true.
//
// Under -short, every function that provides a server skips the test; see [Integration]. Tests wait
// with [Eventually], and [Timeout] is their one time limit.
//
// Nodes run RabbitMQ 4.2 if scripts/install-deps.sh has installed it, and otherwise the system's
// RabbitMQ. MAGNE_TEST_RABBITMQ selects another one, by version (3.10) or by the path of a conda
// prefix. A test that depends on the version reads [Node.Version], or uses [Require4], [DenyingNode]
// or [Node310].
//
// A program, or a test that kills its broker, starts its own [Node] with [Start].
//
// Each node has its own ports, Erlang port mapper, cookie, data directory and log directory. It does
// not affect other nodes on the machine and needs no privileges. It stops when the process that
// started it exits, even if that process is killed: a shell script holds the read end of a pipe and
// kills the node when the pipe closes.
package testenv
