module example/signer

go 1.27

require (
	github.com/miekg/pkcs11 v1.1.2
	strongroom/strongroomtest v0.0.0
)

replace strongroom/strongroomtest => ../strongroomtest
