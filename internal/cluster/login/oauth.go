package login

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// tokenSource returns the token for one login.
type tokenSource func(context.Context) (string, error)

func withToken(s Settings, options map[string]string) (sasl.Mechanism, error) {
	if strings.HasPrefix(s.ClientCallbackHandler, "software.amazon.msk.") && s.TokenEndpointURL == "" {
		return nil, fmt.Errorf("kcoord cannot create OAUTHBEARER tokens for Amazon MSK: set %ssasl.mechanism=AWS_MSK_IAM, and remove the callback handler classes", s.Prefix)
	}
	source, err := newTokenSource(s, options)
	if err != nil {
		return nil, err
	}
	extensions := withPrefix(options, "extension_")
	maps.Copy(extensions, withPrefix(options, "unsecuredLoginExtension_"))
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, err := source(ctx)
		return oauth.Auth{Token: token, Extensions: extensions}, err
	}), nil
}

func newTokenSource(s Settings, options map[string]string) (tokenSource, error) {
	switch u, err := url.Parse(s.TokenEndpointURL); {
	case s.TokenEndpointURL == "":
		return unsecuredTokens(s, options)
	case err != nil:
	case u.Scheme == "file":
		return fileTokens(cmp.Or(u.Opaque, u.Path)), nil
	case u.Scheme == "http" || u.Scheme == "https":
		return endpointTokens(s, u, options)
	}
	return nil, fmt.Errorf("%ssasl.oauthbearer.token.endpoint.url is not valid: use a URL that begins with https:, http: or file:/", s.Prefix)
}

// fileTokens reads the file for each login, because another process renews the token in it.
func fileTokens(path string) tokenSource {
	return func(context.Context) (string, error) {
		token, err := textfile.Read(path)
		if err != nil {
			return "", fmt.Errorf("read the token: %w", err)
		}
		return strings.TrimSpace(token), nil
	}
}

// unsecuredTokens creates tokens without a signature, like Kafka's default login handler.
func unsecuredTokens(s Settings, options map[string]string) (tokenSource, error) {
	claims := map[string]any{}
	for name, value := range withPrefix(options, "unsecuredLoginStringClaim_") {
		claims[name] = value
	}
	for name, value := range withPrefix(options, "unsecuredLoginListClaim_") {
		claims[name] = []string{}
		if len(value) > 1 {
			claims[name] = strings.Split(value[1:], value[:1]) // the first character is the delimiter
		}
	}
	for name, value := range withPrefix(options, "unsecuredLoginNumberClaim_") {
		number, err := strconv.ParseFloat(value, 64)
		if err != nil {
			return nil, fmt.Errorf("%ssasl.jaas.config: unsecuredLoginNumberClaim_%s is not a number", s.Prefix, name)
		}
		claims[name] = number
	}
	if principal := cmp.Or(options["unsecuredLoginPrincipalClaimName"], "sub"); claims[principal] == nil {
		return nil, fmt.Errorf("OAUTHBEARER needs a token: set %ssasl.oauthbearer.token.endpoint.url, or unsecuredLoginStringClaim_%s in %[1]ssasl.jaas.config; for Amazon MSK, use the mechanism AWS_MSK_IAM", s.Prefix, principal)
	}
	seconds, err := strconv.ParseInt(cmp.Or(options["unsecuredLoginLifetimeSeconds"], "3600"), 10, 32)
	if err != nil || seconds <= 0 {
		return nil, fmt.Errorf("%ssasl.jaas.config: unsecuredLoginLifetimeSeconds is not a positive number", s.Prefix)
	}
	return func(context.Context) (string, error) {
		all, now := maps.Clone(claims), time.Now().Unix()
		all["iat"], all["exp"] = now, now+seconds
		payload, err := json.Marshal(all)
		encode := base64.RawURLEncoding.EncodeToString
		return encode([]byte(`{"alg":"none"}`)) + "." + encode(payload) + ".", err
	}, nil
}
