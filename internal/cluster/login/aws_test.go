package login

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/kcoord/kcoord/test/helpers/fakeaws"
)

// mskBroker is only signed, and never dialed.
const mskBroker = "b-1.shop.kafka.eu-west-1.amazonaws.com:9098"

// fakeSTS issues access keys that describe their request. The name of a role is the lifetime of its credentials.
func fakeSTS() http.HandlerFunc {
	var count atomic.Int32
	return func(w http.ResponseWriter, r *http.Request) {
		lifetime, err := time.ParseDuration(r.FormValue("RoleArn"))
		if err != nil {
			http.Error(w, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>", http.StatusForbidden)
			return
		}
		_, credential, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		scope := strings.Split(credential+"//", "/")
		key := fmt.Sprintf("ROLE%d,%s,%s,%s,%s", count.Add(1), scope[0], scope[2], r.FormValue("RoleSessionName"), r.FormValue("ExternalId"))
		fmt.Fprintf(w, `<%sResponse><%[1]sResult><Credentials><AccessKeyId>%s</AccessKeyId><SecretAccessKey>hunter2</SecretAccessKey>
			<SessionToken>token</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
			r.FormValue("Action"), key, time.Now().Add(lifetime).UTC().Format(time.RFC3339))
	}
}

func iamWith(options string) (sasl.Mechanism, error) {
	return Mechanism(Settings{Mechanism: "AWS_MSK_IAM", JAASConfig: "IAMLoginModule required " + options + ";", ClientCallbackHandler: iamModule.handler})
}

// firstToken returns the first token of a login, or its error.
func firstToken(t *testing.T, m sasl.Mechanism, addr string) string {
	_, token, err := m.Authenticate(t.Context(), addr)
	if err != nil {
		return err.Error()
	}
	return string(token)
}

func expectLine(t *testing.T, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) || strings.Contains(got, "hunter2") || strings.Contains(got, "\n") {
		t.Errorf("got %q, want one line with %q and without secrets", got, want)
	}
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestIAMIdentities(t *testing.T) {
	writeFile(t, fakeaws.Isolate(t, fakeSTS()), `
[shop]
aws_access_key_id=SHOP
aws_secret_access_key=hunter2
[chained]
role_arn=1h
source_profile=shop
[empty]
region=eu-west-1
[broken]
credential_process=echo hunter2
`)
	t.Setenv("AWS_REGION", "us-east-1")
	for _, c := range []struct{ options, want string }{
		{"", `"ENVIRONMENT/`},
		{"awsDebugCreds=true awsMaxRetries=7", "/eu-west-1/kafka-cluster/"},
		{"awsProfileName=shop", `"SHOP/`},
		{"awsProfileName=chained", ",SHOP,us-east-1,aws-msk-iam-auth,/"},
		{"awsRoleArn=1h", ",ENVIRONMENT,us-east-1,aws-msk-iam-auth,/"},
		{"awsRoleArn=1h awsRoleAccessKeyId=OWN awsRoleSecretAccessKey=s awsStsRegion=eu-north-1 awsRoleSessionName=n awsRoleExternalId=e", ",OWN,eu-north-1,n,e/"},
		{"awsRoleArn=forbidden", "AccessDenied"},
		{"awsProfileName=missing", "check the profile's name"},
		{"awsProfileName=empty", "has no credentials"},
		{"awsProfileName=broken", "credential_process"},
		{`awsRoleArn=""`, "awsRoleArn is empty"},
		{"awsRoleARN=1h", "awsRoleARN is not supported"},
		{"awsProfileName=shop awsRoleArn=1h", "two identities"},
		{"awsRoleAccessKeyId=OWN awsRoleSecretAccessKey=hunter2", "needs awsRoleArn"},
		{"awsAddDefaultProviders=false", "leaves no credentials"},
	} {
		m, err := iamWith(c.options)
		if err != nil {
			expectLine(t, err.Error(), c.want)
			continue
		}
		expectLine(t, firstToken(t, m, mskBroker), c.want)
	}
}

func TestIAMRenewsCredentials(t *testing.T) {
	file := fakeaws.Isolate(t, fakeSTS())
	open := func(options string) sasl.Mechanism {
		m, err := iamWith(options)
		if err != nil {
			t.Fatal(err)
		}
		return m
	}
	lasting, expiring := open("awsRoleArn=1h"), open("awsRoleArn=4m")
	expectLine(t, firstToken(t, lasting, mskBroker), "ROLE1")
	expectLine(t, firstToken(t, lasting, mskBroker), "ROLE1")
	expectLine(t, firstToken(t, expiring, mskBroker), "ROLE2")
	expectLine(t, firstToken(t, expiring, mskBroker), "ROLE3")

	t.Setenv("AWS_ACCESS_KEY_ID", "")
	writeFile(t, file, "[default]\naws_access_key_id=OLD\naws_secret_access_key=hunter2")
	fromFile := open("")
	expectLine(t, firstToken(t, fromFile, mskBroker), `"OLD/`)
	writeFile(t, file, "[default]\naws_access_key_id=NEW\naws_secret_access_key=hunter2")
	expectLine(t, firstToken(t, fromFile, mskBroker), `"NEW/`)
	writeFile(t, file, "")
	expectLine(t, firstToken(t, fromFile, mskBroker), "no longer has an access key")

	writeFile(t, file+".token", "of a pod")
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", file+".token")
	t.Setenv("AWS_ROLE_ARN", "4m")
	ofPod := open("")
	expectLine(t, firstToken(t, ofPod, mskBroker), "ROLE4,,,aws-msk-iam-auth,")
	expectLine(t, firstToken(t, ofPod, mskBroker), "ROLE5,,,aws-msk-iam-auth,")
}

func TestIAMNeedsARegion(t *testing.T) {
	fakeaws.Isolate(t, http.NotFound)
	m, err := Mechanism(Settings{Mechanism: "aws_msk_iam"})
	if err != nil {
		t.Fatal(err)
	}
	expectLine(t, firstToken(t, m, "localhost:1"), "set AWS_REGION")
	t.Setenv("AWS_REGION", "eu-north-1")
	expectLine(t, firstToken(t, m, "localhost:1"), "/eu-north-1/")
}

func TestIAMLoginsAreSpaced(t *testing.T) {
	fakeaws.Isolate(t, http.NotFound)
	synctest.Test(t, func(t *testing.T) {
		m, err := iamWith("")
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now() // fake time
		for i := range 9 {
			for _, addr := range []string{mskBroker, "other." + mskBroker} {
				expectLine(t, firstToken(t, m, addr), "ENVIRONMENT")
				if second := int(time.Since(began).Seconds()); second != i/3 {
					t.Errorf("login %d at %s came in second %d", i, addr, second)
				}
			}
		}
	})
}

func TestOAuthSettingsForMSK(t *testing.T) {
	for _, handler := range []string{"", "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"} {
		_, err := Mechanism(Settings{Mechanism: "OAUTHBEARER", JAASConfig: "OAuthBearerLoginModule required;", ClientCallbackHandler: handler})
		expectLine(t, fmt.Sprint(err), "AWS_MSK_IAM")
	}
}
