// Package instance helps tests run the magne-actors binary and control it from outside, through its
// command line, signals, sockets and broker.
//
//	func TestMain(m *testing.M) { os.Exit(instance.Main(m)) }
//
//	func TestHello(t *testing.T) {
//		queues, queue := instance.Begin(t) // on a RabbitMQ that the tests share
//		a := instance.Start(t, instance.Setup{URL: queues.URL, Pools: "p: {queue: " + queue + ", tasks: {hello: {builtin: echo}}}"})
//		queues.Task(queue, "hello", 1)
//		a.Settled("p", 1)
//		a.Stop()
//	}
//
// An [App] is a running instance; it uses the embedded broker unless Setup.URL is set. A [Broker] is
// a `magne-actors broker` process. [Command] and [Spawn] run other magne-actors commands, and
// [Follow] runs any program. An [Endpoint] is a server for HTTP tasks that records requests, can hold
// them, and responds as the test chooses. [Queues] publishes to a broker and inspects its queues.
//
// The first test that needs the binary builds it, with -race if the tests use it. Every process is
// killed when its test ends, and on Linux also if the test binary dies. Every wait times out after
// [testenv.Timeout] and fails the test with the last state that it saw. The time limit of [Command] is
// [testenv.CommandTimeout].
package instance
