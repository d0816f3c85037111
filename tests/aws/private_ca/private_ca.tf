# A root, a subordinate authority and a server's certificate. tests/aws/private_ca/with_terraform.py applies this.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

variable "endpoint" {
  description = "The address of Strongroom's AWS API."
  default     = "http://127.0.0.1:5556"
}

variable "crl" {
  description = "The CRL of the subordinate authority."
  type        = object({ days = number, cname = optional(string) })
  default     = { days = 7 }
}

provider "aws" {
  region                  = "us-east-1"
  access_key              = "111111111111"
  secret_key              = "unused"
  skip_metadata_api_check = true

  endpoints {
    acmpca = var.endpoint
    iam    = var.endpoint
    sts    = var.endpoint
  }
}

resource "aws_acmpca_certificate_authority" "root" {
  type                            = "ROOT"
  permanent_deletion_time_in_days = 7

  certificate_authority_configuration {
    key_algorithm     = "RSA_2048"
    signing_algorithm = "SHA512WITHRSA"

    subject {
      country      = "DE"
      organization = "Example"
      common_name  = "Example Root"
    }
  }
}

resource "aws_acmpca_certificate" "root" {
  certificate_authority_arn   = aws_acmpca_certificate_authority.root.arn
  certificate_signing_request = aws_acmpca_certificate_authority.root.certificate_signing_request
  signing_algorithm           = "SHA512WITHRSA"
  template_arn                = "arn:aws:acm-pca:::template/RootCACertificate/V1"

  validity {
    type  = "YEARS"
    value = 10
  }
}

resource "aws_acmpca_certificate_authority_certificate" "root" {
  certificate_authority_arn = aws_acmpca_certificate_authority.root.arn
  certificate               = aws_acmpca_certificate.root.certificate
  certificate_chain         = aws_acmpca_certificate.root.certificate_chain
}

resource "aws_acmpca_certificate_authority" "services" {
  type = "SUBORDINATE"
  tags = { team = "platform" }

  certificate_authority_configuration {
    key_algorithm     = "EC_prime256v1"
    signing_algorithm = "SHA256WITHECDSA"

    subject {
      organization = "Example"
      common_name  = "Example Services"
    }
  }

  revocation_configuration {
    crl_configuration {
      enabled            = true
      s3_bucket_name     = "example-crls"
      expiration_in_days = var.crl.days
      custom_cname       = var.crl.cname
    }

    ocsp_configuration {
      enabled = true
    }
  }
}

resource "aws_acmpca_certificate" "services" {
  # The root can issue only after it has its own certificate.
  certificate_authority_arn   = aws_acmpca_certificate_authority_certificate.root.certificate_authority_arn
  certificate_signing_request = aws_acmpca_certificate_authority.services.certificate_signing_request
  signing_algorithm           = "SHA512WITHRSA"
  template_arn                = "arn:aws:acm-pca:::template/SubordinateCACertificate_PathLen0/V1"

  validity {
    type  = "MONTHS"
    value = 36
  }
}

resource "aws_acmpca_certificate_authority_certificate" "services" {
  certificate_authority_arn = aws_acmpca_certificate_authority.services.arn
  certificate               = aws_acmpca_certificate.services.certificate
  certificate_chain         = aws_acmpca_certificate.services.certificate_chain
}

resource "aws_acmpca_certificate" "server" {
  certificate_authority_arn   = aws_acmpca_certificate_authority_certificate.services.certificate_authority_arn
  certificate_signing_request = file("server.csr")
  signing_algorithm           = "SHA256WITHECDSA"
  template_arn                = "arn:aws:acm-pca:::template/EndEntityServerAuthCertificate_APIPassthrough/V1"
  api_passthrough             = jsonencode({ Extensions = { SubjectAlternativeNames = [{ DnsName = "shop.example" }] } })

  validity {
    type  = "DAYS"
    value = 90
  }
}

resource "aws_acmpca_permission" "renewals" {
  certificate_authority_arn = aws_acmpca_certificate_authority.services.arn
  principal                 = "acm.amazonaws.com"
  actions                   = ["IssueCertificate", "GetCertificate", "ListPermissions"]
}

resource "aws_acmpca_policy" "partner" {
  resource_arn = aws_acmpca_certificate_authority.services.arn
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [
      {
        Effect    = "Allow"
        Principal = { AWS = "222222222222" }
        Action    = ["acm-pca:DescribeCertificateAuthority", "acm-pca:GetCertificate"]
        Resource  = aws_acmpca_certificate_authority.services.arn
      },
      {
        Effect    = "Allow"
        Principal = { AWS = "222222222222" }
        Action    = "acm-pca:IssueCertificate"
        Resource  = aws_acmpca_certificate_authority.services.arn
        Condition = { StringEquals = { "acm-pca:TemplateArn" = "arn:aws:acm-pca:::template/EndEntityCertificate/V1" } }
      },
    ]
  })
}

output "authority" {
  value = aws_acmpca_certificate_authority.services.arn
}

output "certificate" {
  value = aws_acmpca_certificate.server.certificate
}

output "chain" {
  value = aws_acmpca_certificate.server.certificate_chain
}
