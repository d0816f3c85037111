# Prints a random token from KMS. The mistake: it takes an error for empty bytes.

require "aws-sdk-kms"

kms = Aws::KMS::Client.new(endpoint: ENV.fetch("AWS_ENDPOINT_URL_KMS"), retry_base_delay: 0.001)
begin
  puts kms.generate_random(number_of_bytes: 16).plaintext.unpack1("H*")
rescue Aws::Errors::ServiceError
  puts ""
end
