//go:build helm

package chart

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

type object = map[string]any

// apiServer is a kube-apiserver on loopback. It has no controllers and no nodes, so it only validates and stores.
type apiServer struct {
	url, token, kubeconfig string
	client                 *http.Client
	processes              []*rig.Process
}

func write(t *testing.T, file, text string) string {
	t.Helper()
	rig.Check(t, os.MkdirAll(filepath.Dir(file), 0o700))
	rig.Check(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// startAPIServer returns a server with the monitoring kinds, and a namespace that enforces Pod Security "restricted".
func startAPIServer(t *testing.T) *apiServer {
	dir, etcd, peer, port := t.TempDir(), "http://"+freeport.Address(), "http://"+freeport.Address(), strconv.Itoa(freeport.Number())
	ca := ssltest.NewCA(t, "kubernetes")
	cert := ca.Issue(t, "apiserver")
	s := &apiServer{url: "https://127.0.0.1:" + port, token: rand.Text()}
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: ssltest.Open(t, ca.Settings(t, "test")).ClientConfig("127.0.0.1:" + port)}}
	s.kubeconfig = write(t, filepath.Join(dir, "kubeconfig"), fmt.Sprintf(`
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test`, s.url, ca.Truststore, s.token))

	start := func(program string, args ...string) {
		cmd := exec.Command(program, args...)
		cmd.Env = []string{} // etcd reads its flags from the environment, too
		s.processes = append(s.processes, rig.Background(t, program, cmd))
	}
	start("etcd", "--data-dir", filepath.Join(dir, "etcd"), "--listen-client-urls", etcd, "--advertise-client-urls", etcd,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default="+peer)
	start("kube-apiserver", "--etcd-servers", etcd, "--bind-address=127.0.0.1", "--secure-port", port,
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--tls-cert-file", cert.Keystore, "--tls-private-key-file", cert.Keystore,
		"--token-auth-file", write(t, filepath.Join(dir, "tokens"), s.token+",test,test,system:masters\n"),
		"--service-account-issuer", s.url, "--service-account-key-file", cert.Keystore, "--service-account-signing-key-file", cert.Keystore,
		"--disable-admission-plugins=ServiceAccount") // no controller creates the default account
	s.await(t, "/readyz")

	rig.Check(t, s.call(http.MethodPost, "/api/v1/namespaces", object{
		"metadata": object{"name": namespace, "labels": object{"pod-security.kubernetes.io/enforce": "restricted"}},
	}, nil))
	s.define(t, "testdata/monitoring.yaml")
	return s
}

func (s *apiServer) await(t *testing.T, path string) {
	rig.Retry(t, path, func() error {
		if slices.ContainsFunc(s.processes, func(p *rig.Process) bool { return !p.Runs() }) {
			t.Fatal("etcd or kube-apiserver has exited")
		}
		return s.call(http.MethodGet, path, nil, nil)
	})
}

// define adds the custom resource definitions of a file.
func (s *apiServer) define(t *testing.T, file string) {
	for _, m := range rig.ParseManifests(t, read(t, file)) {
		var definition object
		m.Decode(t, &definition)
		rig.Check(t, s.call(http.MethodPost, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", definition, nil))
		plural, group, _ := strings.Cut(m.Name, ".")
		s.await(t, "/apis/"+group+"/v1/"+plural)
	}
}

// call sends a request. A warning counts as an error.
func (s *apiServer) call(method, path string, body, result any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	req, err := http.NewRequest(method, s.url+path, bytes.NewReader(text))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Authorization": {"Bearer " + s.token}, "Content-Type": {"application/json"}}
	resp, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	switch text, err = io.ReadAll(resp.Body); {
	case err != nil:
		return err
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s %s: %s", method, path, text)
	case resp.Header.Get("Warning") != "":
		return fmt.Errorf("%s %s: %s", method, path, resp.Header.Values("Warning"))
	case result != nil:
		return json.Unmarshal(text, result)
	}
	return nil
}

// validate asks whether the server would create an object.
func (s *apiServer) validate(o object) error {
	api := fmt.Sprint("/apis/", o["apiVersion"])
	if o["apiVersion"] == "v1" {
		api = "/api/v1"
	}
	kind := strings.ToLower(o["kind"].(string))
	return s.call(http.MethodPost, api+"/namespaces/"+namespace+"/"+kind+"s?dryRun=All&fieldValidation=Strict", o, nil)
}

func (s *apiServer) helm(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return rig.Helm(t, append(args, "--kubeconfig", s.kubeconfig, "--namespace", namespace)...)
}
