package testenv

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// Ctl runs rabbitmqctl with args against the node and returns what it printed. It
// blocks until that is done or ctx ends. rabbitmqctl boots an Erlang VM, which takes
// seconds; the commands that tests give most are evaluated in the node instead, and
// print nothing.
func (n *Node) Ctl(ctx context.Context, args ...string) (string, error) {
	if text := erlang(args); text != "" {
		return n.Eval(ctx, text)
	}
	return n.rabbitmqctl(ctx, args...)
}

func (n *Node) rabbitmqctl(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(n.install.sbin, "rabbitmqctl"), append([]string{"--quiet"}, args...)...)
	cmd.Env, cmd.Dir = n.env(), n.Dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("testenv: rabbitmqctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

// erlang is what a command of rabbitmqctl does in the node; "" for one that is not known.
// The option -p is, where a command has it.
func erlang(args []string) string {
	vhost := "/"
	if len(args) > 2 && args[1] == "-p" {
		vhost, args = args[2], append(args[:1:1], args[3:]...)
	}
	text := map[string]string{ // by name and number of arguments
		"eval 1":                         `$1`,
		"add_user 2":                     `ok = rabbit_auth_backend_internal:add_user($b1, $b2, <<"test">>)`,
		"delete_user 1":                  `ok = rabbit_auth_backend_internal:delete_user($b1, <<"test">>)`,
		"change_password 2":              `ok = rabbit_auth_backend_internal:change_password($b1, $b2, <<"test">>)`,
		"set_permissions 4":              `ok = rabbit_auth_backend_internal:set_permissions($b1, $vhost, $b2, $b3, $b4, <<"test">>)`,
		"add_vhost 1":                    `ok = rabbit_vhost:add($b1, <<"test">>)`,
		"set_vm_memory_high_watermark 1": `vm_memory_monitor:set_vm_memory_high_watermark($1)`,
		"close_all_connections 1":        `ok = rabbit_connection_tracking:close_connections(rabbit_connection_tracking:list($vhost), $b1, 0)`,
	}[args[0]+" "+strconv.Itoa(len(args)-1)]
	return os.Expand(text, func(name string) string {
		number, binary := strings.CutPrefix(name, "b")
		i, err := strconv.Atoi(number)
		switch {
		case err != nil:
			return fmt.Sprintf("<<%q/utf8>>", vhost)
		case binary:
			return fmt.Sprintf("<<%q/utf8>>", args[i])
		}
		return args[i]
	})
}
