package actors

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/magne-actors/magne-actors/broker"
	"github.com/magne-actors/magne-actors/broker/amqp"
	"github.com/magne-actors/magne-actors/supervisor/process"
)

func TestWorkerProcessesMayAssumeOnlyTheBrokerOfTheirSystem(t *testing.T) {
	t.Parallel()
	local := amqp.Local(func(context.Context) (net.Conn, error) { return nil, errors.ErrUnsupported })
	for name, c := range map[string]struct {
		dialer    broker.Dialer
		env       []string
		mayAssume bool
	}{
		"a remote broker":                 {dialer: amqp.Dialer{URL: "amqp://mq/"}},
		"one at the default address":      {dialer: amqp.Dialer{URL: "amqp://localhost/"}, mayAssume: true},
		"a node at the default address":   {dialer: amqp.Dialer{URL: "amqp://mq/", URLs: []string{"amqp://mq/", "amqp://localhost/"}}, mayAssume: true},
		"a pointer to its dialer":         {dialer: &amqp.Dialer{URL: "amqp://localhost/"}, mayAssume: true},
		"a broker inside the process":     {dialer: local},
		"one whose address the pool gets": {dialer: local, env: []string{"MAGNE_BROKER_EMBEDDED_LISTEN=:5673"}, mayAssume: true},
	} {
		s := &System{opts: Options{Dialer: c.dialer}}
		env := s.processes("work", process.Options{Spec: process.Spec{Env: c.env}}).Spec.Env
		if slices.Contains(env, "MAGNE_NO_DEFAULT_BROKER=1") == c.mayAssume {
			t.Errorf("%s: got the environment %q", name, env)
		}
	}
}
