// Package securitytest tests kcoord in front of real brokers with SASL, TLS and an authorizer. The tests need the build
// tag kafka. scripts/security-test.sh starts the brokers and runs the tests.
//
// $KAFKA_HOME is the folder of the running brokers. The tests read the addresses from its files broker*.properties.
// Each broker has these listeners:
//
//	PLAINTEXT   no authentication, and all rights; only the tests' setup uses it
//	CLIENT      SASL_PLAINTEXT with PLAIN, SCRAM and OAUTHBEARER
//	SECURE      the same with SASL_SSL
//	REAUTH      SASL_PLAINTEXT with PLAIN; a session lasts five seconds
//	TLS         mutual TLS
//	SIDECAR     like CLIENT, but it advertises the address of a sidecar
//	SIDECARTLS  like TLS, but it advertises the address of a sidecar
//
// The users are admin (a super user), alice (all topics, groups and transactional ids), kcoord (kcoord's account), none
// (no rights), tried and limited. The password is the user's name. OAUTHBEARER accepts every name.
//
// The folder also has a key and a certificate for each user and for servers: NAME.key, NAME.crt, and both in NAME.pem.
// The authority "ca" has signed them. The brokers also trust "issuer", with which kcoord signs certificates.
package securitytest
