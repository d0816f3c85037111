//! A service of AWS as a crypto user of a cluster, which finds its keys by label.
