"""Prints the errors of calls that neither the daemon nor moto answers."""

import sys

import boto3
from botocore.exceptions import ClientError
from moto import mock_aws
from store_order import stay_on_the_loopback


def print_error(call, **request):
    try:
        call(**request)
    except ClientError as error:
        print(error.response["Error"]["Message"])


sys.addaudithook(stay_on_the_loopback)
with mock_aws(config={"core": {"passthrough": {"services": ["sqs"]}}}):
    print_error(boto3.client("sqs").list_queues)
    s3 = boto3.client("s3")

# One service for each protocol.
print_error(s3.get_object, Bucket="orders", Key="1")
print_error(boto3.client("sns").list_topics)
print_error(boto3.client("lambda").list_functions)
print_error(boto3.client("route53").list_hosted_zones)
print_error(boto3.client("cloudwatch").list_metrics)
print_error(boto3.client("ec2").describe_vpcs)
print_error(boto3.client("sts").get_session_token)
