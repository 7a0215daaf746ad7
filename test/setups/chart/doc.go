// Package chart checks the Helm chart and its examples without running a pod.
//
// Helm lints and renders them. A real kube-apiserver validates the objects, and takes part in an installation and in
// upgrades. kcoord starts with the rendered settings. A release is published in a registry on loopback. The tests have the
// build tag helm, and need helm, kube-apiserver, etcd, skopeo, Java and Maven on PATH.
package chart
