//! The period in which a certificate is valid. rustls checks it for the other end only, and does not reveal it.

use time::OffsetDateTime;
use yasna::tags::TAG_UTCTIME;
use yasna::{ASN1Result, BERReader, BERReaderSeq, Tag};

/// Seconds since the Unix epoch. Both ends belong to the period.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Validity {
    pub(super) not_before: u64,
    pub(super) not_after: u64,
}

impl Validity {
    /// Reads it from an X.509 certificate in DER (RFC 5280, section 4.1).
    pub(super) fn of(certificate: &[u8]) -> ASN1Result<Self> {
        yasna::parse_der(certificate, |reader| {
            reader.read_sequence(|certificate| {
                let validity = certificate.next().read_sequence(Self::of_signed_part)?;
                skip_rest(certificate)?;
                Ok(validity)
            })
        })
    }

    fn of_signed_part(fields: &mut BERReaderSeq<'_, '_>) -> ASN1Result<Self> {
        let _version = fields.read_optional(|field| field.read_tagged(Tag::context(0), |version| version.read_u8()))?;
        // Serial number, algorithm and issuer.
        for _ in 0..3 {
            fields.next().read_der()?;
        }
        let validity = fields.next().read_sequence(|times| {
            Ok(Self { not_before: seconds(times.next())?, not_after: seconds(times.next())? })
        })?;
        skip_rest(fields)?;
        Ok(validity)
    }

    /// The period in which both are valid.
    pub(super) fn and(self, other: Self) -> Self {
        Self { not_before: self.not_before.max(other.not_before), not_after: self.not_after.min(other.not_after) }
    }
}

fn skip_rest(fields: &mut BERReaderSeq<'_, '_>) -> ASN1Result<()> {
    while fields.read_optional(|field| field.read_der())?.is_some() {}
    Ok(())
}

/// 0 for times before 1970.
fn seconds(reader: BERReader<'_, '_>) -> ASN1Result<u64> {
    let time = match reader.lookahead_tag()? {
        TAG_UTCTIME => *reader.read_utctime()?.datetime(),
        _ => *reader.read_generalized_time()?.datetime(),
    };
    Ok(u64::try_from(time.unix_timestamp()).unwrap_or(0))
}

/// Seconds since the Unix epoch as in RFC 3339: `2030-01-31T12:00:00Z`.
pub(super) fn date(seconds: u64) -> String {
    let time = i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    time.map_or_else(
        || seconds.to_string(),
        |time| format!("{}T{:02}:{:02}:{:02}Z", time.date(), time.hour(), time.minute(), time.second()),
    )
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "in a test a panic is a failure")]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    #[test]
    fn both_encodings_of_times_are_read() {
        let mut params = CertificateParams::new(["n1".to_owned()]).unwrap();
        // From 2050 on, certificates have GeneralizedTime instead of UTCTime.
        (params.not_before, params.not_after) = (date_time_ymd(2020, 2, 29), date_time_ymd(2051, 1, 2));
        let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
        let Validity { not_before, not_after } = Validity::of(certificate.der()).unwrap();
        assert_eq!((not_before, date(not_after + 3_723)), (1_582_934_400, "2051-01-02T01:02:03Z".to_owned()));
        assert!((0..certificate.der().len()).all(|end| Validity::of(&certificate.der()[..end]).is_err()));
    }
}
