package doctest

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/magne-actors/magne-actors/config"
	"github.com/magne-actors/magne-actors/internal/test/instance"
	"github.com/magne-actors/magne-actors/internal/test/testenv"
)

const manifests = "deploy/kubernetes/"

func manifest[T any](t *testing.T, file string) (v T) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(read(t, manifests+file)), &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func writeIn(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// apiServer is a private kube-apiserver with its own etcd, both on loopback. It has no kubelet and no
// controllers, so nothing that it accepts is run.
type apiServer struct {
	t   *testing.T
	env []string // the whole environment of kubectl, which therefore sees no other kubeconfig
}

func startAPIServer(t *testing.T) *apiServer {
	t.Helper()
	dir, token := t.TempDir(), rand.Text()
	start := func(program string, args ...string) *instance.Process {
		cmd := instance.Prepare(dir, testenv.Conda(t, "kubernetes", program), args...)
		cmd.Env = []string{"HOME=" + dir, "GOGC=400"}
		p := instance.Follow(t, cmd)
		p.Panics = true // kube-apiserver logs recovered panics for requests that time out under load
		return p
	}
	etcd, peer, address := "http://"+instance.FreeAddress(t), "http://"+instance.FreeAddress(t), instance.FreeAddress(t)
	start("etcd", "--data-dir=etcd", "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer).Says("ready to serve client requests")
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	writeIn(t, dir, "key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	writeIn(t, dir, "tokens.csv", token+",admin,1,system:masters\n")
	_, port, _ := strings.Cut(address, ":")
	server := start("kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24", "--cert-dir=.", "--token-auth-file=tokens.csv", "--watch-cache=false",
		"--service-account-issuer=test", "--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem", "--enable-priority-and-fairness=false")
	kubeconfig := writeIn(t, dir, "kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
		clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: apiserver.crt}}],
		users: [{name: test, user: {token: %q}}], contexts: [{name: test, context: {cluster: test, user: test}}]}`, address, token))
	path := filepath.Dir(testenv.Conda(t, "kubernetes", "kubectl")) + ":/usr/bin:/bin"
	s := &apiServer{t, []string{"KUBECONFIG=" + kubeconfig, "HOME=" + dir, "PATH=" + path}}
	server.Says("Serving securely")
	testenv.Eventually(t, "kube-apiserver is ready", func() (bool, any) {
		server.Running()
		out, err := s.shell("kubectl get --raw /readyz", "")
		return err == nil, out
	})
	return s
}

func (s *apiServer) shell(script, stdin string) (string, error) {
	cmd := instance.Prepare(".", "/bin/sh", "-ec", script)
	cmd.Env, cmd.Stdin = s.env, strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// The API server checks a Deployment's security profile only with a warning, so the test also creates
// a pod from its template.
func TestKubernetesAcceptsTheManifests(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := startAPIServer(t)
	blocks := fences(t, "docs/kubernetes.md")
	deploy := blocks[slices.IndexFunc(blocks, func(f fence) bool { return strings.HasPrefix(f.text, "kubectl create namespace") })].text
	strict := strings.Replace(deploy, " apply ", " apply --validate=strict --warnings-as-errors ", 1)
	out, err := s.shell(strict+"\nkubectl -n jobs create serviceaccount default", "") // in a cluster, a controller creates that account
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	instance.Contains(t, out, "configmap/", "deployment.apps/", "horizontalpodautoscaler.autoscaling/", "service/", "ingress.networking.k8s.io/")

	template := manifest[struct {
		Spec struct{ Template struct{ Spec any } }
	}](t, "deployment.yaml").Spec.Template
	pod, _ := yaml.Marshal(map[string]any{"apiVersion": "v1", "kind": "Pod", "metadata": map[string]string{"generateName": "test-"}, "spec": template.Spec})
	for _, c := range []struct{ from, to, want string }{
		{"", "", " created"},
		{"allowPrivilegeEscalation: false", "allowPrivilegeEscalation: true", `violates PodSecurity "restricted`},
		{"readinessProbe", "readynessProbe", "unknown field"},
	} {
		out, err := s.shell("kubectl -n jobs create --validate=strict --warnings-as-errors -f -", strings.Replace(string(pod), c.from, c.to, 1))
		if (err == nil) != (c.from == "") || !strings.Contains(out, c.want) {
			t.Errorf("a pod with %q: got %v and %s, want %q", c.to, err, out, c.want)
		}
	}
}

type podSpec struct {
	Grace      int `yaml:"terminationGracePeriodSeconds"`
	Containers []struct {
		Env   []struct{ Name string }
		Ports []struct {
			Name   string
			Number int `yaml:"containerPort"`
		}
	}
}

// The ConfigMap's magne.yaml is valid with the Deployment's variables, and agrees with the manifests.
func TestKubernetesConfiguration(t *testing.T) {
	t.Parallel()
	pod := manifest[struct {
		Spec struct{ Template struct{ Spec podSpec } }
	}](t, "deployment.yaml").Spec.Template.Spec
	text := manifest[struct{ Data map[string]string }](t, "configmap.yaml").Data["magne.yaml"]
	app, broker := instance.Setup{}.Write(t).Dir, instance.FreeAddress(t)
	if err := os.Remove(filepath.Join(app, "magne.yaml")); err != nil {
		t.Fatal(err)
	}
	env := []string{"PYTHONPATH=" + testenv.File(t, "sdk/python"), "PYTHONDONTWRITEBYTECODE=1"} // as if the package were installed
	instance.CommandIn(t, app, env, nil, "init", "--python").Want(t, 0)
	writeIn(t, app, "magne.yaml", text)
	values := map[string]string{"MAGNE_STATE_DIR": filepath.Join(app, "state"), "MAGNE_BROKER_URL": "amqp://" + broker + "/", "MAGNE_CONTROL_TOKEN": rand.Text()}
	for _, v := range pod.Containers[0].Env {
		env = append(env, v.Name+"="+values[v.Name])
	}
	if r := instance.CommandIn(t, app, env, nil, "check").Want(t, 0); strings.Contains(r.Stdout+r.Stderr, "warning") {
		t.Errorf("got %s%s, want no warning", r.Stdout, r.Stderr)
	}
	// An empty Secret must not select the embedded broker, whose messages would be deleted with the pod.
	instance.CommandIn(t, app, append(slices.Clone(env), "MAGNE_BROKER_URL="), nil, "check").Want(t, 2)

	f, err := config.Parse(strings.NewReader(text), "magne.yaml", env)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := time.Duration(pod.Grace)*time.Second, f.Shutdown+10*time.Second; got != want {
		t.Errorf("terminationGracePeriodSeconds: got %v, want %v", got, want)
	}
	for _, p := range pod.Containers[0].Ports {
		if got, want := map[string]string{"metrics": f.Metrics.Listen, "web": f.Control.WebAddress()}[p.Name], fmt.Sprint("0.0.0.0:", p.Number); got != want {
			t.Errorf("port %s: got %s, want %s", p.Name, got, want)
		}
	}
	instance.Contains(t, read(t, manifests+"autoscaler.yaml"), "{pool: "+f.Pools[0].Name+"}")

	instance.Spawn(t, app, nil, nil, "broker", "--listen", broker)
	a := &instance.App{HTTP: instance.FreeAddress(t)}
	a.Process = instance.Spawn(t, app, append(env, "MAGNE_METRICS_LISTEN="+a.HTTP, "MAGNE_CONTROL_WEB_LISTEN="+instance.FreeAddress(t)), nil, "run")
	serves := func(path, text string) {
		testenv.Eventually(t, path+" has "+text, func() (bool, any) {
			a.Running()
			code, body := a.Get(path)
			return code == 200 && strings.Contains(body, text), body
		})
	}
	probes := regexp.MustCompile(`httpGet: \{path: (\S+), port: metrics\}`).FindAllStringSubmatch(read(t, manifests+"deployment.yaml"), -1)
	metrics := regexp.MustCompile(`(magne_\w+)\{<<`).FindAllStringSubmatch(read(t, "docs/kubernetes.md"), -1)
	if len(probes) != 3 || len(metrics) != 4 {
		t.Fatalf("got probes %v and metrics %v, want three and four", probes, metrics)
	}
	for _, probe := range probes {
		serves(probe[1], "ok")
	}
	for _, metric := range metrics {
		serves("/metrics", "\n"+metric[1]+`{pool="work"} `)
	}
	a.Stop()
}
