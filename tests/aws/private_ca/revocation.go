// Verifies chains, with the CRLs and OCSP responders that their certificates name. Each argument is a file with a chain
// from the leaf to the root. Prints two lines for each: the verdicts by CRL and by OCSP.
package main

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"time"

	"golang.org/x/crypto/ocsp"
)

// A check returns whether the certificate is revoked, and the code of the reason.
type check func(certificate, issuer *x509.Certificate) (bool, int)

var client = http.Client{Timeout: time.Minute}

func main() {
	for _, file := range os.Args[1:] {
		chain := verify(must(os.ReadFile(file)))
		fmt.Println(verdict(chain, byCRL))
		fmt.Println(verdict(chain, byOCSP))
	}
}

// verify returns the chain of a server called localhost.
func verify(text []byte) []*x509.Certificate {
	var all []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, must(x509.ParseCertificate(block.Bytes)))
	}
	options := x509.VerifyOptions{DNSName: "localhost", Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AddCert(all[len(all)-1])
	for _, between := range all[1 : len(all)-1] {
		options.Intermediates.AddCert(between)
	}
	return must(all[0].Verify(options))[0]
}

func verdict(chain []*x509.Certificate, ask check) string {
	for at := len(chain) - 2; at >= 0; at-- {
		if revoked, reason := ask(chain[at], chain[at+1]); revoked {
			return fmt.Sprintf("certificate %d is revoked for reason %d", at, reason)
		}
	}
	return "good"
}

func byCRL(certificate, issuer *x509.Certificate) (bool, int) {
	list := must(x509.ParseRevocationList(body(client.Get(certificate.CRLDistributionPoints[0]))))
	if err := list.CheckSignatureFrom(issuer); err != nil {
		log.Fatal(err)
	}
	expectCurrent(list.ThisUpdate, list.NextUpdate)
	for _, entry := range list.RevokedCertificates {
		if entry.SerialNumber.Cmp(certificate.SerialNumber) != 0 {
			continue
		}
		var reason asn1.Enumerated
		for _, extension := range entry.Extensions {
			if extension.Id.String() == "2.5.29.21" {
				must(asn1.Unmarshal(extension.Value, &reason))
			}
		}
		return true, int(reason)
	}
	return false, 0
}

func byOCSP(certificate, issuer *x509.Certificate) (bool, int) {
	request := bytes.NewReader(must(ocsp.CreateRequest(certificate, issuer, nil)))
	der := body(client.Post(certificate.OCSPServer[0], "application/ocsp-request", request))
	answer := must(ocsp.ParseResponseForCert(der, certificate, issuer))
	if answer.Status == ocsp.Unknown {
		log.Fatalf("the responder doesn't know %s", certificate.Subject)
	}
	expectCurrent(answer.ThisUpdate, answer.NextUpdate)
	return answer.Status == ocsp.Revoked, answer.RevocationReason
}

func expectCurrent(from, until time.Time) {
	if now := time.Now(); now.Before(from) || now.After(until) {
		log.Fatalf("the answer is valid from %s to %s, not now", from, until)
	}
}

func body(response *http.Response, err error) []byte {
	defer must(response, err).Body.Close()
	if response.StatusCode != http.StatusOK {
		log.Fatalf("%s answers %s", response.Request.URL, response.Status)
	}
	return must(io.ReadAll(response.Body))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
