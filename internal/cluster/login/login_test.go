package login

import (
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestParseJAAS(t *testing.T) {
	got, err := parseJAAS(" a.b.Module required\n a=\"x; \\\"y\\\\n\" b = 'z\"' c=true d=\"\" ; ")
	if want := map[string]string{"a": `x; "y\n`, "b": `z"`, "c": "true", "d": ""}; err != nil || !maps.Equal(got, want) {
		t.Errorf("%q, %v", got, err)
	}
}

// TestJAASLikeKafka compares the parser with results of Kafka's JaasContext.
func TestJAASLikeKafka(t *testing.T) {
	for text, want := range map[string]string{
		`M required a=b; // changed in May`:                "map[a:b]",
		"// x\nM /* ; */ required /**/ a=\"b\" // y\nc=d;": "map[a:b c:d]",
		`M required a=b/*x*/c=d; /* open`:                  "map[a:b c:d]",
		"M required a=b// x\n; / y":                        "map[a:b]",
		`M required a="http://x/*y*/"b='//';`:              "map[a:http://x/*y*/ b://]",
		`M "required" "d e"=grün€;`:                        "map[d e:grün€]",
		`M required a="\101\477\q\t";`:                     "map[a:A'7q\t]",
		"M required a=\"b\nc=d;":                           "map[a:b c:d]",
		`M required a=12 b=https://x/y c=/etc/k;`:          "map[a:12 b:https://x/y c:/etc/k]", // Kafka refuses these
	} {
		if got, err := parseJAAS(text); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}

func TestRefusedSettings(t *testing.T) {
	for want, s := range map[string]Settings{
		"upstream.sasl.mechanism is missing": {},
		"NTLM is not supported":              {Mechanism: "NTLM"},
		"needs a username":                   {Mechanism: "PLAIN", Password: "hunter2"},
		"does not begin":                     {JAASConfig: `password="hunter2";`},
		"does not end":                       {JAASConfig: `M required password="hunter2"`},
		"continues after":                    {JAASConfig: `M required password=a;hunter2;`},
		"syntax error in option 2":           {JAASConfig: `M required password=a hunter2;`},
		"needs a token":                      {Mechanism: "OAUTHBEARER"},
		"needs credentials":                  {Mechanism: "OAUTHBEARER", TokenEndpointURL: "https://a:hunter2@b"},
		"url is not valid":                   {Mechanism: "OAUTHBEARER", TokenEndpointURL: "ftp://a:hunter2@b"},
	} {
		s.Prefix = "upstream."
		if _, err := Mechanism(s); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func firstMessage(t *testing.T, s Settings) string {
	t.Helper()
	m, err := Mechanism(s)
	if err != nil {
		t.Fatal(err)
	}
	_, message, err := m.Authenticate(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	return string(message)
}

func TestFirstMessage(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("\ufeffstored\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"access_token": "%s.%s.%s.%s"}`, id, secret, r.FormValue("grant_type"), r.FormValue("scope"))
	}))
	defer server.Close()
	trusted := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for want, s := range map[string]Settings{
		"\x00u\x00p":               {Mechanism: "PLAIN", Username: "u", Password: "p"},
		",tokenauth=true":          {Mechanism: "SCRAM-SHA-512", JAASConfig: `M required username="u" password="p" tokenauth="true";`},
		"Bearer stored\x01a=b\x01": {Mechanism: "OAUTHBEARER", TokenEndpointURL: "file://" + file, JAASConfig: `M required extension_a="b";`},
		"Bearer a%3Ab.s%2B+%3D.": {
			Mechanism: "OAUTHBEARER", TokenEndpointURL: server.URL, ClientID: "a:b", ClientSecret: "s+ =", URLEncodeHeader: true,
			JAASConfig: fmt.Sprintf(`M required ssl.truststore.certificates=%q;`, trusted),
		},
		"Bearer i.s+/=.client_credentials.all\x01": {
			Mechanism: "OAUTHBEARER", TokenEndpointURL: server.URL, Scope: "all",
			JAASConfig: fmt.Sprintf(`M required clientId="i" clientSecret="s+/=" ssl.truststore.certificates=%q ssl.enabled.protocols="TLSv1.2" ssl.endpoint.identification.algorithm="";`, trusted),
		},
	} {
		if got := firstMessage(t, s); !strings.Contains(got, want) {
			t.Errorf("%q does not contain %q", got, want)
		}
	}
}

func TestUnsecuredToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		message := firstMessage(t, Settings{Mechanism: "OAUTHBEARER", JAASConfig: `M required unsecuredLoginStringClaim_sub="u"
			unsecuredLoginListClaim_scope="|a|b" unsecuredLoginNumberClaim_n="2" unsecuredLoginLifetimeSeconds="60";`})
		claims, err := base64.RawURLEncoding.DecodeString(strings.Split(message, ".")[1])
		if err != nil || string(claims) != `{"exp":946684860,"iat":946684800,"n":2,"scope":["a","b"],"sub":"u"}` {
			t.Errorf("%s, %v", claims, err)
		}
	})
}

// tokenServer numbers its tokens. They are valid for 100 seconds.
type tokenServer struct {
	issued int
	isDown bool
}

func (s *tokenServer) RoundTrip(*http.Request) (*http.Response, error) {
	if s.isDown {
		return nil, errors.New("down")
	}
	s.issued++
	body := fmt.Sprintf(`{"access_token": "%d", "expires_in": 100}`, s.issued)
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

func TestTokenRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &tokenServer{}
		e := &endpoint{client: &http.Client{Transport: server}, url: &url.URL{Scheme: "https", Host: "idp", RawQuery: "key=hunter2"}}
		for i, step := range []struct {
			seconds time.Duration
			isDown  bool
			want    string
		}{{0, false, "1"}, {49, false, "1"}, {2, false, "2"}, {99, true, "2"}, {2, true, "get a token from idp: down"}, {0, false, "3"}} {
			time.Sleep(step.seconds * time.Second) // fake time
			server.isDown = step.isDown
			got, err := e.current(t.Context())
			if err != nil {
				got = err.Error()
			}
			if got != step.want {
				t.Errorf("step %d: %s", i, got)
			}
		}
	})
}
