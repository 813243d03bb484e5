//! Lists a collection without holding it in memory.
//!
//! A parsed page needs ten times the memory of its text, and fragments the heap. So the caller gets
//! each item before the next is parsed.

use std::fmt;

use kube::api::ListParams;
use kube::core::ListMeta;
use serde::Deserializer;
use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use super::discovery::Resource;
use super::parse_object;
use super::request::{ApiOperation, Http, RequestTarget};
use crate::ClusterError;
use serin_base::object::{Kind, Object};

/// Objects in one page. The texts of the first pages of all kinds are in memory at the same time.
const PAGE_SIZE: u32 = 250;

/// Lists a collection page by page, with this `operation`. Returns the version of the list.
pub(super) async fn list(
    http: &Http,
    resource: &Resource,
    namespace: Option<&str>,
    operation: fn(ListParams) -> ApiOperation<'static>,
    mut params: ListParams,
    mut take: impl FnMut(Object),
) -> Result<String, ClusterError> {
    let target = RequestTarget::collection(&resource.kind, namespace);
    // The cache of the server has no pages. With a limit, kube would ask etcd instead.
    params.limit = params.resource_version.is_none().then_some(PAGE_SIZE);
    loop {
        let read = |text: &[u8]| read_page(text, &resource.kind, &mut take);
        let operation = operation(params.clone());
        let page = http.send_with(target.path_in(resource), &target, &operation, read).await?;
        let ListMeta { continue_, resource_version, .. } = page.body;
        match [continue_, resource_version].map(|text| text.filter(|text| !text.is_empty())) {
            [Some(more), _] => params.continue_token = Some(more),
            [None, Some(version)] => return Ok(version),
            [None, None] => return Err(ClusterError::Unavailable { why: "the list has no resourceVersion".into() }),
        }
    }
}

fn read_page(text: &[u8], kind: &Kind, take: &mut dyn FnMut(Object)) -> serde_json::Result<ListMeta> {
    serde_json::Deserializer::from_slice(text).deserialize_map(PageVisitor(ItemsVisitor { kind, take }))
}

struct PageVisitor<'a>(ItemsVisitor<'a>);

struct ItemsVisitor<'a> {
    kind: &'a Kind,
    take: &'a mut dyn FnMut(Object),
}

impl<'de> Visitor<'de> for PageVisitor<'_> {
    type Value = ListMeta;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut fields: A) -> Result<ListMeta, A::Error> {
        let mut metadata = ListMeta::default();
        while let Some(field) = fields.next_key::<String>()? {
            match field.as_str() {
                "items" => fields.next_value_seed(&mut self.0)?,
                "metadata" => metadata = fields.next_value()?,
                _ => _ = fields.next_value::<IgnoredAny>()?,
            }
        }
        Ok(metadata)
    }
}

impl<'de> DeserializeSeed<'de> for &mut ItemsVisitor<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut ItemsVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the items of a list")
    }

    /// An empty list can have `items: null`.
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element::<Value>()? {
            (self.take)(parse_object(self.kind, item).map_err(A::Error::custom)?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> (Vec<String>, serde_json::Result<ListMeta>) {
        let mut keys = Vec::new();
        let metadata = read_page(text.as_bytes(), &Kind::SERVICE, &mut |object| keys.push(object.key().to_string()));
        (keys, metadata)
    }

    #[test]
    fn the_items_may_come_before_the_metadata_or_be_null() {
        let (keys, metadata) = read(
            r#"{"items": [{"metadata": {"name": "a", "namespace": "shop"}}], "kind": "ServiceList",
                "metadata": {"continue": "more", "resourceVersion": "7"}}"#,
        );
        assert_eq!((keys, metadata.unwrap().continue_), (vec!["Service shop/a".to_owned()], Some("more".to_owned())));
        let (keys, metadata) = read(r#"{"metadata": {"resourceVersion": "7"}, "items": null}"#);
        assert_eq!((keys.len(), metadata.unwrap().resource_version.as_deref()), (0, Some("7")));
    }

    #[test]
    fn an_item_is_handed_on_before_the_next_is_read_and_a_broken_page_is_an_error() {
        for rest in ["{\"meta", "7]}"] {
            let (keys, metadata) = read(&format!(r#"{{"items": [{{"metadata": {{"name": "a"}}}}, {rest}"#));
            assert_eq!((keys.len(), metadata.is_err()), (1, true), "{rest}");
        }
    }
}
