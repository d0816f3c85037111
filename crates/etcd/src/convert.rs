//! Converts between the store's transactions, records and events and the types of `etcd-client`.

use etcd_client::{
    Compare, CompareOp, DeleteOptions, Event, EventType, GetOptions, KeyValue, Txn, TxnOp, TxnOpResponse,
};
use strongroom_store::etcd::{EtcdError, EtcdEvent, EtcdRecord, Operation, Transaction, TxnResponse};

pub(crate) fn to_txn(transaction: &Transaction) -> Txn {
    let mut conditions = Vec::new();
    for (key, revision) in &transaction.when {
        conditions.push(Compare::mod_revision(key.clone(), CompareOp::Equal, *revision));
    }

    // etcd has no "greater or equal" comparison, so compare with the revision before `earliest`.
    for (key, earliest) in &transaction.not_before {
        conditions.push(Compare::mod_revision(key.clone(), CompareOp::Greater, earliest - 1));
    }

    Txn::new()
        .when(conditions)
        .and_then(transaction.then.iter().map(to_txn_op).collect::<Vec<_>>())
        .or_else(transaction.otherwise.iter().map(to_txn_op).collect::<Vec<_>>())
}

fn to_txn_op(operation: &Operation) -> TxnOp {
    match operation {
        Operation::Put(key, value) => TxnOp::put(key.clone(), value.clone(), None),
        Operation::Delete(key) => TxnOp::delete(key.clone(), None),
        Operation::DeleteAll(prefix) => {
            TxnOp::delete(prefix.clone(), Some(DeleteOptions::new().with_range(prefix_end(prefix))))
        }
        Operation::Get(key) => TxnOp::get(key.clone(), None),
        Operation::GetAll(prefix) => {
            TxnOp::get(prefix.clone(), Some(GetOptions::new().with_range(prefix_end(prefix))))
        }
    }
}

/// Converts the response to a transaction, and collects the results of all its reads into one list.
pub(crate) fn to_response(mut response: etcd_client::TxnResponse) -> Result<TxnResponse, EtcdError> {
    let header =
        response.take_header().ok_or_else(|| EtcdError::NoResponse("it has no header".to_owned()))?;

    let mut records = Vec::new();
    for op_response in response.op_responses() {
        if let TxnOpResponse::Get(mut get) = op_response {
            records.extend(get.take_kvs().into_iter().map(to_record));
        }
    }

    Ok(TxnResponse {
        succeeded: response.succeeded(),
        cluster: header.cluster_id(),
        revision: header.revision(),
        records,
    })
}

pub(crate) fn to_record(key_value: KeyValue) -> EtcdRecord {
    let mod_revision = key_value.mod_revision();
    let (key, value) = key_value.into_key_value();
    EtcdRecord { key, value, mod_revision }
}

/// Converts the event of a watch. Returns `None` if the event has no key.
pub(crate) fn to_event(event: &Event) -> Option<EtcdEvent> {
    let key_value = event.kv()?;
    let value = match event.event_type() {
        EventType::Put => Some(key_value.value().to_vec()),
        EventType::Delete => None,
    };
    Some(EtcdEvent { key: key_value.key().to_vec(), value, mod_revision: key_value.mod_revision() })
}

/// Returns the exclusive end of the range of all keys that start with `prefix`. That is the prefix with its
/// last byte incremented, after any trailing `0xff` bytes have been removed.
pub(crate) fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }

    // No key is above all keys with this prefix, so return etcd's notation for an unbounded range.
    vec![0]
}

#[cfg(test)]
mod tests {
    use super::prefix_end;

    #[test]
    fn the_end_of_a_prefix_is_behind_all_its_keys() {
        assert_eq!(prefix_end(b"a/"), b"a0");
        assert_eq!(prefix_end(&[1, 255, 255]), [2]);
        assert_eq!(prefix_end(&[255]), [0]);
    }
}
