//! Compressed objects: ten thousand agents have a hundred thousand objects, and few are in use at a
//! time.
//!
//! A parsed object takes about ten times the memory of its JSON text. Objects of one kind have
//! similar texts, so each text is compressed with another one as the dictionary. That leaves a few
//! hundred bytes.

use std::fmt;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::object::Object;

/// LZ4 refers back at most this many bytes, so only the end of a longer dictionary would be used.
const WINDOW: usize = 64 * 1024;

/// A dictionary fits if it compresses a text to less than a quarter.
const MIN_COMPRESSION: usize = 4;

/// A compressed object.
pub struct PackedObject {
    bytes: Box<[u8]>,
    text_length: usize,
    dictionary: Arc<[u8]>,
    /// The parsed object, as long as somebody uses it.
    parsed: Mutex<Weak<Object>>,
}

impl PackedObject {
    /// Compresses an object without a dictionary.
    pub fn new(object: &Arc<Object>) -> Self {
        Self::with_dictionary(object, &Arc::default())
    }

    fn with_dictionary(object: &Arc<Object>, dictionary: &Arc<[u8]>) -> Self {
        let text = serde_json::to_vec(object.fields()).expect("a map with string keys");
        let bytes = lz4_flex::block::compress_with_dict(&text, dictionary);
        Self {
            text_length: text.len(),
            bytes: bytes.into_boxed_slice(),
            dictionary: Arc::clone(dictionary),
            parsed: Mutex::new(Arc::downgrade(object)),
        }
    }

    fn text(&self) -> Vec<u8> {
        lz4_flex::block::decompress_with_dict(&self.bytes, self.text_length, &self.dictionary)
            .expect("it was packed with the same dictionary")
    }

    /// The parsed object. Concurrent users share one copy.
    pub fn unpack(&self) -> Arc<Object> {
        // A panic cannot leave the pointer half written.
        let mut parsed = self.parsed.lock();
        if let Some(object) = parsed.upgrade() {
            return object;
        }
        let value: Value = serde_json::from_slice(&self.text()).expect("it was packed from JSON");
        let object = Arc::new(Object::from_value(value).expect("it was an object"));
        *parsed = Arc::downgrade(&object);
        object
    }
}

impl Clone for PackedObject {
    fn clone(&self) -> Self {
        let parsed = self.parsed.lock().clone();
        let (bytes, dictionary) = (self.bytes.clone(), Arc::clone(&self.dictionary));
        Self { bytes, text_length: self.text_length, dictionary, parsed: Mutex::new(parsed) }
    }
}

impl PartialEq for PackedObject {
    fn eq(&self, other: &Self) -> bool {
        self.text_length == other.text_length && self.text() == other.text()
    }
}

impl Eq for PackedObject {}

impl fmt::Debug for PackedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.unpack().fmt(f)
    }
}

/// Compresses objects of one kind, and chooses the dictionary.
#[derive(Debug, Default)]
pub struct ObjectPacker {
    dictionary: Arc<[u8]>,
    /// Number of objects that were compressed with this dictionary.
    uses: usize,
    /// The dictionary is not replaced before this number of uses.
    min_uses: usize,
}

impl ObjectPacker {
    /// Compresses an object. If the dictionary does not fit, the object becomes the next
    /// dictionary. Each dictionary takes memory, so the least number of uses doubles.
    pub fn pack(&mut self, object: &Arc<Object>) -> PackedObject {
        let packed = PackedObject::with_dictionary(object, &self.dictionary);
        self.uses += 1;
        if packed.bytes.len() * MIN_COMPRESSION > packed.text_length && self.uses > self.min_uses {
            let text = packed.text();
            self.dictionary = text[text.len().saturating_sub(WINDOW)..].into();
            self.min_uses = self.min_uses.max(1) * 2;
            self.uses = 0;
        }
        packed
    }
}

/// Any value that is rarely read, as compressed JSON.
#[derive(PartialEq, Eq)]
pub struct PackedValue<T>(Box<[u8]>, PhantomData<T>);

impl<T: Serialize + DeserializeOwned> PackedValue<T> {
    pub fn new(value: &T) -> Self {
        let text = serde_json::to_vec(value).expect("only maps with string keys");
        Self(lz4_flex::block::compress_prepend_size(&text).into(), PhantomData)
    }

    pub fn unpack(&self) -> T {
        let text = lz4_flex::block::decompress_size_prepended(&self.0).expect("it was compressed here");
        serde_json::from_slice(&text).expect("it was packed from this type")
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(name: &str, spec: &Value) -> Arc<Object> {
        let value = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "shop", "name": name}, "spec": spec,
        });
        Arc::new(Object::from_value(value).expect("an object"))
    }

    fn spec(i: usize) -> Value {
        let of = |what: &str| (0..20).map(|n| json!({"name": format!("{what}-{n}"), "value": n})).collect::<Vec<_>>();
        json!({"number": i, "environment": of("variable"), "ports": of("port")})
    }

    #[test]
    fn an_object_is_the_same_after_compression() {
        let mut packer = ObjectPacker::default();
        let long = "x".repeat(3 * WINDOW);
        let specs = [
            json!({}),
            json!({"text": "ü\u{1f426}\n\"\\", "none": null, "list": [[], {}, -1, 1.5e300, 0.1, u64::MAX]}),
            json!({"float": 0.123_456_789_012_345_68, "small": 5e-324}),
            json!({"long": long}),
            spec(1),
            spec(2),
        ];
        for (i, spec) in specs.iter().cycle().take(40).enumerate() {
            let object = object(&format!("object-{i}"), spec);
            let (packed, alone) = (packer.pack(&object), PackedObject::new(&object));
            let original = object.as_ref().clone();
            drop(object);
            assert_eq!(*packed.unpack(), original);
            assert_eq!(*alone.unpack(), original);
            assert_eq!(packed, alone, "the dictionary does not matter");
        }
    }

    #[test]
    fn concurrent_users_share_one_copy() {
        let mut packer = ObjectPacker::default();
        let object = object("a", &spec(1));
        let packed = packer.pack(&object);
        assert!(Arc::ptr_eq(&packed.unpack(), &object));
        drop(object);
        let again = packed.unpack();
        assert!(Arc::ptr_eq(&packed.unpack(), &again));
    }

    #[test]
    fn similar_objects_are_compressed_to_less_than_a_tenth() {
        let mut packer = ObjectPacker::default();
        let objects: Vec<_> = (0..100).map(|i| object(&format!("object-{i}"), &spec(i))).collect();
        let packed: Vec<_> = objects.iter().map(|object| packer.pack(object)).collect();
        let (bytes, text) = packed.iter().skip(2).fold((0, 0), |sum, p| (sum.0 + p.bytes.len(), sum.1 + p.text_length));
        assert!(bytes * 10 < text, "{bytes} of {text}");
    }

    #[test]
    fn objects_without_similarities_do_not_all_become_dictionaries() {
        let mut packer = ObjectPacker::default();
        let noise = |seed: u64| -> String {
            let mut state = seed;
            let next = || {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                char::from(b'a' + u8::try_from(state >> 59).expect("five bits") % 26)
            };
            std::iter::repeat_with(next).take(500).collect()
        };
        let mut dictionaries: Vec<Arc<[u8]>> = Vec::new();
        for i in 0..1_000 {
            let packed = packer.pack(&object("noise", &json!({"data": noise(i)})));
            if dictionaries.last().is_none_or(|last| !Arc::ptr_eq(last, &packed.dictionary)) {
                dictionaries.push(packed.dictionary);
            }
        }
        assert!(dictionaries.len() <= 12, "{}", dictionaries.len());
    }
}
