package signer

import (
	"os"
	"os/exec"
	"testing"
)

// Run it with a cluster of its own: strongroom run -- go test
func TestDocumentsAreSignedWhileAnHSMFails(t *testing.T) {
	signer, err := New(os.Getenv("PKCS11_MODULE"), os.Getenv("PKCS11_PIN"))
	if err != nil {
		t.Fatal(err)
	}
	document := []byte("a contract")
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

	if said, err := exec.Command("strongroom", "fault", "node", "stop", "0").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	for i := 0; i < 20; i++ {
		if _, err := signer.Sign(document); err != nil {
			t.Fatal(err)
		}
	}
}
