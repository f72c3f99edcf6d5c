package testenv

import (
	"bytes"
	"context"
	"fmt"
	neturl "net/url"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// Eval evaluates comma-separated Erlang expressions in the node and returns the value of the last
// one. It blocks until they are evaluated or ctx ends.
//
// If erl_call is installed this takes milliseconds; otherwise it uses rabbitmqctl, which boots an
// Erlang VM. Eval returns an error if an expression fails or the value is an error tuple.
func (n *Node) Eval(ctx context.Context, expressions string) (string, error) {
	text := strings.TrimRight(strings.TrimSpace(expressions), ".") + "."
	program, ok := n.install.erlCall()
	if !ok {
		out, err := n.rabbitmqctl(ctx, "eval", text)
		return strings.TrimSpace(out), err
	}
	var out []byte
	var err error
	for range evalTries {
		if out, err = n.call(ctx, program, text); err == nil || !bytes.Contains(out, []byte("failed to connect")) {
			break
		}
	}
	if err != nil {
		return "", fmt.Errorf("testenv: erl_call: %w: %s", err, bytes.TrimSpace(out))
	}
	// erl_call writes {ok, VALUE} or {error, {Class, Reason}}.
	value, ok := strings.CutPrefix(string(bytes.TrimSpace(out)), "{ok, ")
	value = strings.TrimSuffix(value, "}")
	if !ok || strings.HasPrefix(value, "{error") || strings.HasPrefix(value, "{'EXIT'") {
		return "", fmt.Errorf("testenv: eval %s: %s", text, bytes.TrimSpace(out))
	}
	return value, nil
}

// VirtualHost creates a virtual host in which the user guest may do everything.
func (n *Node) VirtualHost(t testing.TB) (name, url string) {
	t.Helper()
	name = Name(t)
	_, err := n.Eval(t.Context(), fmt.Sprintf(`ok = rabbit_vhost:add(<<%q>>, <<"test">>),
		rabbit_auth_backend_internal:set_permissions(<<"guest">>, <<%[1]q>>, <<".*">>, <<".*">>, <<".*">>, <<"test">>)`, name))
	check(t, err)
	return name, strings.TrimSuffix(n.URL, "/") + "/" + neturl.PathEscape(name)
}

// evalTries is how many times Eval tries to connect. Retrying is safe, because a failed connection
// has evaluated nothing.
const evalTries = 5

// call runs erl_call with a unique node name. RabbitMQ rejects a name that it considers still
// connected, and may not have noticed yet that the previous call ended. erl_call's -r flag is not
// enough, since it derives its random name from the current second.
func (n *Node) call(ctx context.Context, program, text string) ([]byte, error) {
	name := fmt.Sprintf("c%dx%d", os.Getpid(), n.calls.Add(1))
	cmd := exec.CommandContext(ctx, program, "-h", name, "-address", "localhost:"+strconv.Itoa(n.ports.dist), "-e")
	cmd.Env = n.env()
	cmd.Dir = n.Dir
	cmd.Stdin = strings.NewReader(text + "\n")
	return cmd.CombinedOutput() //nolint:wrapcheck // Eval adds the context
}
