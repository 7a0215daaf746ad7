package server

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

// certificateMetrics collects the expiry of the certificates that kcoord uses.
type certificateMetrics func() []ssl.Dated

var descCertificateExpiry = desc("kcoord_certificate_expiry_timestamp_seconds",
	"Unix time at which a certificate expires. It covers the chains in all key stores, and the authorities that the quorum and the admin API trust. A certificate that is in several stores appears once.",
	"store", "subject", "serial")

// Describe implements prometheus.Collector.
func (certificateMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- descCertificateExpiry }

// Collect implements prometheus.Collector.
func (m certificateMetrics) Collect(ch chan<- prometheus.Metric) {
	earliest := map[[3]string]int64{} // a renewed authority can keep its serial number, and two series with equal labels would fail the scrape
	for _, c := range m() {
		labels := [3]string{c.Store, strings.ToValidUTF8(c.Subject.String(), "?"), c.SerialNumber.Text(16)}
		if end, exists := earliest[labels]; !exists || c.NotAfter.Unix() < end {
			earliest[labels] = c.NotAfter.Unix()
		}
	}
	for labels, end := range earliest {
		ch <- prometheus.MustNewConstMetric(descCertificateExpiry, prometheus.GaugeValue, float64(end), labels[:]...)
	}
}
