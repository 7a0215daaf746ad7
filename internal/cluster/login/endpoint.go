package login

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

const (
	endpointTimeout  = 10 * time.Second
	endpointBackoff  = 10 * time.Second // pause after a failed request, while the previous token is valid
	maxTokenResponse = 1 << 20
)

// endpoint gets tokens from an OAuth server with the client credentials grant. All connections share one token.
type endpoint struct {
	client            *http.Client
	url               *url.URL
	id, secret, scope string

	mu                 sync.Mutex
	token              string
	renewAt, expiresAt time.Time
}

func endpointTokens(s Settings, u *url.URL, options map[string]string) (tokenSource, error) {
	e := &endpoint{
		url: u, id: cmp.Or(s.ClientID, options["clientId"]), secret: cmp.Or(s.ClientSecret, options["clientSecret"]),
		scope: cmp.Or(s.Scope, options["scope"]),
	}
	if e.id == "" || e.secret == "" {
		return nil, fmt.Errorf("the token endpoint needs credentials: set %ssasl.oauthbearer.client.credentials.client.id and %[1]ssasl.oauthbearer.client.credentials.client.secret", s.Prefix)
	}
	if s.URLEncodeHeader {
		e.id, e.secret = url.QueryEscape(e.id), url.QueryEscape(e.secret)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if err := trustEndpoint(transport, s, u, withPrefix(options, "ssl.")); err != nil {
		return nil, err
	}
	e.client = &http.Client{Transport: transport, Timeout: endpointTimeout, CheckRedirect: func(*http.Request, []*http.Request) error {
		return http.ErrUseLastResponse // follow no redirect, because the credentials are only for this URL
	}}
	return e.current, nil
}

// trustEndpoint configures TLS for the token endpoint. Like Kafka's clients, it takes the TLS settings from the ssl.* options of
// sasl.jaas.config.
func trustEndpoint(transport *http.Transport, s Settings, u *url.URL, options map[string]string) error {
	settings := ssl.Settings{Prefix: s.Prefix + "sasl.jaas.config: "}
	identification := "https"
	fields := map[string]*string{
		"truststore.type": &settings.TruststoreType, "truststore.location": &settings.TruststoreLocation,
		"truststore.password": &settings.TruststorePassword, "truststore.certificates": &settings.TruststoreCertificates,
		"keystore.type": &settings.KeystoreType, "keystore.location": &settings.KeystoreLocation,
		"keystore.password": &settings.KeystorePassword, "key.password": &settings.KeyPassword, "protocol": &settings.Protocol,
		"keystore.key": &settings.KeystoreKey, "keystore.certificate.chain": &settings.KeystoreCertificateChain,
		"enabled.protocols": &settings.EnabledProtocols, "cipher.suites": &settings.CipherSuites,
		"endpoint.identification.algorithm": &identification,
	}
	for name, value := range options {
		if fields[name] == nil {
			return fmt.Errorf("%sssl.%s is not supported for the token endpoint: remove it", settings.Prefix, name)
		}
		*fields[name] = value
	}
	settings.SkipEndpointIdentification = identification == ""
	stores, err := ssl.Open(settings)
	if err == nil {
		transport.TLSClientConfig = stores.ClientConfig(u.Hostname())
	}
	return err
}

// current returns a token. It requests a new one after half of the token's lifetime. If that fails, it returns the
// previous token until that one expires.
func (e *endpoint) current(ctx context.Context) (string, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	began := time.Now()
	if began.Before(e.renewAt) && began.Before(e.expiresAt) {
		return e.token, nil
	}
	switch token, lifetime, err := e.request(ctx); {
	case err == nil:
		e.token, e.renewAt, e.expiresAt = token, began.Add(lifetime/2), began.Add(lifetime)
	case time.Now().Before(e.expiresAt):
		e.renewAt = time.Now().Add(endpointBackoff)
	default:
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err // the URL may contain a secret
		}
		return "", fmt.Errorf("get a token from %s: %w", e.url.Host, err)
	}
	return e.token, nil
}

// request returns a new token. The lifetime is zero if the server does not report it.
//
// It does not use package x/oauth2, which always URL-encodes the client id and the secret. Kafka's clients encode them only if a
// setting says so, because some servers do not decode them.
func (e *endpoint) request(ctx context.Context) (token string, lifetime time.Duration, err error) {
	form := url.Values{"grant_type": {"client_credentials"}}
	if e.scope != "" {
		form.Set("scope", e.scope)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), strings.NewReader(form.Encode()))
	if err != nil {
		return "", 0, err
	}
	req.SetBasicAuth(e.id, e.secret)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	req.Header.Set("Accept", "application/json")
	resp, err := e.client.Do(req)
	if err != nil {
		return "", 0, err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return "", 0, fmt.Errorf("HTTP status %d %s", resp.StatusCode, http.StatusText(resp.StatusCode))
	}
	var body struct {
		Token   string      `json:"access_token"`
		Seconds json.Number `json:"expires_in"`
	}
	if json.NewDecoder(io.LimitReader(resp.Body, maxTokenResponse)).Decode(&body) != nil || body.Token == "" {
		return "", 0, errors.New("the response has no access_token")
	}
	seconds, _ := body.Seconds.Int64()
	return body.Token, time.Duration(seconds) * time.Second, nil
}
