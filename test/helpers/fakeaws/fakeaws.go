// Package fakeaws keeps tests and their processes away from AWS, and from the credentials of the user or the machine.
package fakeaws

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Isolate replaces AWS's variables for the rest of a test. They then have the access key ENVIRONMENT with the secret
// "secret-ENVIRONMENT", and lead all requests to a handler. Isolate returns the path for a file with profiles.
func Isolate(t *testing.T, services http.HandlerFunc) (credentialsFile string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") || name == "KAFKA_OPTS" {
			t.Setenv(name, "") // restores the variable after the test
			_ = os.Unsetenv(name)
		}
	}
	server := httptest.NewServer(services)
	t.Cleanup(server.Close)
	credentialsFile = filepath.Join(t.TempDir(), "credentials")
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_EC2_METADATA_SERVICE_ENDPOINT": server.URL, "AWS_ENDPOINT_URL": server.URL,
		"AWS_ACCESS_KEY_ID": "ENVIRONMENT", "AWS_SECRET_ACCESS_KEY": "secret-ENVIRONMENT",
		"AWS_SHARED_CREDENTIALS_FILE": credentialsFile, "AWS_CONFIG_FILE": os.DevNull,
	} {
		t.Setenv(name, value)
	}
	// The clients inside the SDK's chain of credentials ignore AWS_ENDPOINT_URL.
	for _, service := range []string{"STS", "SSO", "SSO_OIDC", "SIGNIN"} {
		t.Setenv("AWS_ENDPOINT_URL_"+service, server.URL)
	}
	return credentialsFile
}
