//! Joins the events of a stream that only add a piece of text, so that Serin reads them as one.
//!
//! A long answer has 15 000 events, and finding out what an event means takes far longer than
//! parsing it. The reader of a stream says which events were plain pieces. After some of them with
//! the same shape, all further events with that shape are plain pieces too.

use serde_json::Value;

use super::events::StreamEvent;

/// The number of events with the same shape that are read one by one before joining starts.
const FIRST_PIECES: usize = 16;

/// The most text in a joined event, so that the limit on an answer still ends an endless stream.
const MAX_JOINED_BYTES: usize = 16 * 1024;

/// These fields change with each event of some API, and say nothing about the answer.
const VOLATILE_FIELDS: [&str; 6] = ["timestamp", "created", "created_at", "sequence_number", "obfuscation", "time"];

/// Stands for the piece in a shape. If an event has this text elsewhere too, it starts no run.
const PIECE: &str = "\0";

/// The latest events, which all have the same shape.
pub(super) struct PieceRun {
    /// The first one, with [`PIECE`] in the place of its piece.
    shape: StreamEvent,
    /// The JSON pointer of the piece.
    place: String,
    events: usize,
}

impl PieceRun {
    /// The `run` with an `event` that has done nothing but add a `piece`.
    pub(super) fn after(run: Option<Self>, mut event: StreamEvent, piece: &str) -> Option<Self> {
        if let Some(run) = run.filter(|run| run.piece_in(&event) == Some(piece)) {
            return Some(Self { events: run.events + 1, ..run });
        }
        let mut places = Vec::new();
        find_places(&event.data, piece, "", &mut places);
        let [place] = <[String; 1]>::try_from(places).ok()?;
        *event.data.pointer_mut(&place)? = PIECE.into();
        Some(Self { shape: event, place, events: 1 })
    }

    /// The piece of an `event` that belongs to this run.
    pub(super) fn piece_in<'a>(&self, event: &'a StreamEvent) -> Option<&'a str> {
        let is_same_kind = event.name == self.shape.name && event.raw_json.is_some() == self.shape.raw_json.is_some();
        let mut pieces = (0, None);
        (is_same_kind && has_shape(&event.data, &self.shape.data, &mut pieces) && pieces.0 == 1).then_some(pieces.1?)
    }

    /// Whether a `joined` text can take another piece.
    pub(super) fn takes_more(&self, joined: &str) -> bool {
        self.events >= FIRST_PIECES && joined.len() < MAX_JOINED_BYTES
    }

    pub(super) fn with_text(&self, mut event: StreamEvent, joined: String) -> StreamEvent {
        if let Some(piece) = event.data.pointer_mut(&self.place) {
            *piece = joined.into();
        }
        event
    }
}

fn find_places(value: &Value, piece: &str, pointer: &str, places: &mut Vec<String>) {
    match value {
        Value::String(text) if text == piece => places.push(pointer.to_owned()),
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                find_places(item, piece, &format!("{pointer}/{index}"), places);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                find_places(field, piece, &format!("{pointer}/{}", name.replace('~', "~0").replace('/', "~1")), places);
            }
        }
        _ => {}
    }
}

/// Counts the strings of a `value` where the `shape` has a piece, and keeps the last of them.
fn has_shape<'a>(value: &'a Value, shape: &Value, pieces: &mut (usize, Option<&'a str>)) -> bool {
    match (value, shape) {
        (Value::String(piece), Value::String(mark)) if mark == PIECE => {
            *pieces = (pieces.0 + 1, Some(piece));
            true
        }
        (Value::Array(items), Value::Array(shapes)) => {
            items.len() == shapes.len() && items.iter().zip(shapes).all(|(item, shape)| has_shape(item, shape, pieces))
        }
        (Value::Object(fields), Value::Object(shapes)) => {
            let mut is_same = |((name, field), (expected, shape)): ((&String, &'a Value), (&String, &Value))| {
                name == expected && (has_shape(field, shape, pieces) || VOLATILE_FIELDS.contains(&name.as_str()))
            };
            fields.len() == shapes.len() && fields.iter().zip(shapes).all(&mut is_same)
        }
        _ => value == shape,
    }
}
