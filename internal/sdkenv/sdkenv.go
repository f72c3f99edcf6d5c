package sdkenv

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// The variables that the SDKs read.
const (
	URL         = "MAGNE_BROKER_URL"
	Listen      = "MAGNE_BROKER_EMBEDDED_LISTEN" // the embedded broker's address, which applies without URL
	InstanceURL = "MAGNE_INSTANCE_BROKER_URL"    // a worker's default for URL; commands and .env files do not know it
	NoDefault   = "MAGNE_NO_DEFAULT_BROKER"      // if set, a send fails without either URL
)

// Broker returns the address and virtual host to which an SDK sends in an environment, without the login.
func Broker(getenv func(string) string) string {
	return addressOf(cmp.Or(strings.TrimSpace(getenv(URL)), "amqp://"+strings.TrimSpace(getenv(Listen))))
}

func addressOf(text string) string {
	u, err := url.Parse(text)
	if err != nil || !strings.HasPrefix(u.Scheme, "amqp") || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return "the broker in " + URL
	}
	host := u.Hostname()
	if ip, _ := netip.ParseAddr(host); host == "" || host == "localhost" || ip.IsLoopback() || ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	port := cmp.Or(u.Port(), map[string]string{"amqp": "5672", "amqps": "5671"}[u.Scheme])
	return net.JoinHostPort(host, port) + strings.TrimRight(u.Path, "/")
}

// Guard returns the environment of a worker with NoDefault added, if its SDK would otherwise assume a broker
// that is none of urls. The address of a broker inside the process is unknown, so Listen is trusted for it.
func Guard(env, urls []string, isInProcess bool) []string {
	getenv := func(name string) string { return lookup(env, name) }
	isAssumed := func(url string) bool { return addressOf(url) == Broker(getenv) }
	if HasURL(env) || isInProcess && getenv(Listen) != "" || slices.ContainsFunc(urls, isAssumed) {
		return env
	}
	return WithDefault(env, NoDefault, "1")
}

// HasURL reports whether an environment names a broker by its URL.
func HasURL(env []string) bool { return lookup(env, URL) != "" || lookup(env, InstanceURL) != "" }

// Nearest returns the first of urls that has the default address on this machine, or else the first of all.
func Nearest(urls []string) string {
	at := slices.IndexFunc(urls, func(url string) bool { return addressOf(url) == addressOf("amqp://") })
	return urls[max(at, 0)]
}

// WithDefault returns env with a variable added, unless it has a value there. It does not modify env.
func WithDefault(env []string, name, value string) []string {
	if lookup(env, name) != "" {
		return env
	}
	env = slices.DeleteFunc(slices.Clone(env), func(entry string) bool { return entry == name+"=" })
	return append(env, name+"="+value)
}

func lookup(env []string, name string) string {
	for _, entry := range env {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}
