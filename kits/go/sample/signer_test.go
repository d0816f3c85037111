package signer

import (
	"testing"

	"github.com/miekg/pkcs11"
	"strongroom/strongroomtest"
)

var document = []byte("a contract")

func newSigner(t *testing.T, cluster *strongroomtest.Cluster) *Signer {
	t.Helper()
	signer, err := New(cluster.Module, cluster.PIN)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(signer.Close)
	return signer
}

func TestSignatureBelongsToItsDocument(t *testing.T) {
	t.Parallel()
	signer := newSigner(t, strongroomtest.Start(t))

	signature, err := signer.Sign(document)
	if err != nil {
		t.Fatal(err)
	}
	if valid, err := signer.Verify(document, signature); err != nil || !valid {
		t.Fatalf("for its document: valid %v, error %v", valid, err)
	}
	if valid, err := signer.Verify([]byte("another contract"), signature); err != nil || valid {
		t.Fatalf("for another document: valid %v, error %v", valid, err)
	}
}

func TestSigningContinuesWhenANodeFails(t *testing.T) {
	t.Parallel()
	cluster := strongroomtest.Start(t, "--nodes=3")
	signer := newSigner(t, cluster)

	cluster.Run("fault", "node", "stop", "0")
	for range 20 {
		if _, err := signer.Sign(document); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSigningWorksAgainAfterAnError(t *testing.T) {
	t.Parallel()
	cluster := strongroomtest.Start(t, "--fail-on-unfired")
	signer := newSigner(t, cluster)

	cluster.LoadPlan(`fault = [{ function = "C_Sign", nth = 1, return = "CKR_DEVICE_ERROR" }]`)
	if _, err := signer.Sign(document); err != pkcs11.Error(pkcs11.CKR_DEVICE_ERROR) {
		t.Fatalf("the first signature: error %v", err)
	}
	if _, err := signer.Sign(document); err != nil {
		t.Fatalf("the second signature: error %v", err)
	}
}
