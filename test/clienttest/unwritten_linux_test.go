package clienttest_test

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/magne-actors/magne-actors/broker/embedded"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

// After a second attempt, the error would say that the broker blocks publishers.
const (
	unwrittenInPython = `import sys, unittest, magne_actors
jobs = magne_actors.Jobs(sys.argv[1], "work", timeout=60)
unittest.TestCase().assertRaisesRegex(magne_actors.Unknown, "could not be written", jobs.send, "t")`
	unwrittenInNode = `const jobs = new (require(process.env.SDK).Jobs)(process.argv[1], { queue: 'work', timeout: 60 })
const want = { name: 'Unknown', message: /could not be written/ }
require('node:assert').rejects(jobs.send('t'), want).then(() => jobs.close())`
)

func TestAJobThatCouldNotBeWrittenIsNotSentAgain(t *testing.T) {
	needModule(t, "pika")
	t.Parallel()
	env := append(sdks(t), "NODE_PATH="+amqplib(t))
	succeed(t, t.TempDir(), env, python, "-B", "-c", unwrittenInPython, brokerWhoseWritesFail(t))
	succeed(t, t.TempDir(), env, "node", "-e", unwrittenInNode, brokerWhoseWritesFail(t))
}

// brokerWhoseWritesFail returns the URL of an embedded broker with the queue "work".
func brokerWhoseWritesFail(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	b, err := embedded.Open(embedded.Options{Dir: dir})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = b.Serve(t.Context(), listener) }()
	url := "amqp://guest:guest@" + listener.Addr().String() + "/"
	instance.Dial(t, url).Declare("work", nil)
	testenv.FailWrites(t, filepath.Join(dir, "0000000001.seg"))
	return url
}
