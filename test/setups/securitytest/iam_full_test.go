//go:build kafka && full

package securitytest

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/fakeaws"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestIAM logs in to a broker that compares each request with the one that AWS's own library creates.
func TestIAM(t *testing.T) {
	rig.Check(t, os.WriteFile(fakeaws.Isolate(t, http.NotFound), []byte(`
[temporary]
aws_access_key_id=TEMPORARY
aws_secret_access_key=secret-TEMPORARY
aws_session_token=a+b/c==
[wrong]
aws_access_key_id=WRONG
aws_secret_access_key=hunter2
`), 0o600))
	t.Setenv("AWS_REGION", "eu-west-1")
	library, err := rig.JavaLibraries("software.amazon.msk:aws-msk-iam-auth:2.4.0")
	rig.Check(t, err)
	b := newLoginBroker(t, "AWS_MSK_IAM", "IamServer required;")
	classes := t.TempDir()
	b.ClassPath = strings.Join([]string{b.ClassPath, library, classes}, string(os.PathListSeparator))
	javac := rig.Java(t.Context(), b.ClassPath, "com.sun.tools.javac.Main", "-proc:none", "-d", classes, "testdata/IamServer.java")
	rig.Output(t, javac)
	b.Start()

	testAccount(t, b, rig.Settings{"sasl.mechanism": "AWS_MSK_IAM"})
	for options, want := range map[string]string{
		"":                           "account is User:ENVIRONMENT",
		`awsProfileName="temporary"`: "account is User:TEMPORARY",
		`awsProfileName="wrong"`:     "refused the AWS_MSK_IAM login.*x-amz-signature",
	} {
		rig.Expect(t, checkLogin(t, b, rig.Settings{
			"sasl.mechanism": "AWS_MSK_IAM", "sasl.jaas.config": "software.amazon.msk.auth.iam.IAMLoginModule required " + options + ";",
			"sasl.client.callback.handler.class": "software.amazon.msk.auth.iam.IAMClientCallbackHandler",
		}), want)
	}
}
