//! AWS regions, and their partitions. A partition is an isolated group of regions, such as those in China.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::{Text, TextError};

/// Pairs of a region name prefix and its partition. All other regions are in the partition `aws`
/// (<https://github.com/boto/botocore>, botocore/data/partitions.json).
const PARTITIONS: &[(&str, &str)] = &[
    ("cn-", "aws-cn"),
    ("eusc-", "aws-eusc"),
    ("us-gov-", "aws-us-gov"),
    ("us-iso-", "aws-iso"),
    ("us-isob-", "aws-iso-b"),
    ("eu-isoe-", "aws-iso-e"),
    ("us-isof-", "aws-iso-f"),
];

static REGION: Text = Text::like(
    "([a-z]{2}(-(gov|iso[a-z]?))?|eusc-[a-z]{2})-(east|west|north|south|central){1,2}-[0-9]{1,2}",
    "a region, such as us-east-1",
);

/// A region, such as `us-east-1`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Region(String);

/// A region that the daemon's configuration excludes.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("The region {0} isn't one of those in the section [aws] of the daemon's configuration.")]
pub struct RegionUnavailableError(Region);

impl Region {
    /// The pattern that a region's name must match, for use in API models.
    pub const TEXT: &'static Text = &REGION;

    /// Returns the region's name, such as `us-east-1`.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the region's partition as it appears in ARNs, such as `aws-cn`. Partitions share no resources.
    pub fn partition(&self) -> &'static str {
        let entry = PARTITIONS.iter().find(|(prefix, _)| self.0.starts_with(prefix));
        entry.map_or("aws", |(_, partition)| partition)
    }

    /// Returns whether the region is among the configured `regions`. An empty list allows every region.
    pub fn is_among(&self, regions: &[Self]) -> bool {
        regions.is_empty() || regions.contains(self)
    }

    /// Like [`Self::is_among`], but returns an error if the region isn't allowed.
    pub fn check_among(&self, regions: &[Self]) -> Result<(), RegionUnavailableError> {
        if self.is_among(regions) { Ok(()) } else { Err(RegionUnavailableError(self.clone())) }
    }
}

impl FromStr for Region {
    type Err = TextError;

    fn from_str(text: &str) -> Result<Self, TextError> {
        Self::TEXT.check(text)?;
        Ok(Self(text.to_owned()))
    }
}

impl TryFrom<String> for Region {
    type Error = TextError;

    fn try_from(text: String) -> Result<Self, TextError> {
        text.parse()
    }
}

impl From<Region> for String {
    fn from(region: Region) -> Self {
        region.0
    }
}

impl fmt::Display for Region {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_region_belongs_to_a_partition() {
        for (regions, partition) in [
            (
                "us-east-1 eu-central-2 ap-southeast-7 ap-northeast-3 mx-central-1 il-central-1 sa-west-1",
                "aws",
            ),
            ("cn-north-1 cn-northwest-1", "aws-cn"),
            ("eusc-de-east-1", "aws-eusc"),
            ("us-gov-east-1 us-gov-west-1", "aws-us-gov"),
            ("us-iso-east-1 us-iso-west-1", "aws-iso"),
            ("us-isob-east-1 us-isob-west-1", "aws-iso-b"),
            ("eu-isoe-west-1", "aws-iso-e"),
            ("us-isof-east-1 us-isof-south-1", "aws-iso-f"),
        ] {
            for region in regions.split(' ') {
                assert_eq!(
                    region.parse::<Region>().map(|region| region.partition()),
                    Ok(partition),
                    "{region}"
                );
            }
        }
        for text in
            ["", "us-east", "us-esat-1", "US-EAST-1", "us-east-1a", "eusc-east-1", "us-east-1 ", "aws-global"]
        {
            assert!(text.parse::<Region>().is_err(), "{text:?}");
        }
    }
}
