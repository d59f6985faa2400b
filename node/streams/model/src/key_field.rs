//! The key field, which is an extension. The model has no index: it searches the entries.

use std::collections::BTreeSet;

use millstream_streams::*;

use crate::outcome::{Step, invalid};
use crate::state::{Model, Stream};

impl Model {
    /// XKEYFIELD.
    pub(crate) fn set_key_field(&mut self, index: u64, command: &SetKeyField) -> Step<KeyFieldSet> {
        let SetKeyField { stream: name, field, create_stream } = command;
        let exists = self.streams.contains_key(name);
        if !exists && !create_stream {
            return Err(Refusal::StreamNotFound { stream: name.clone() }.into());
        }
        let stream = self.streams.entry(name.clone()).or_default();
        let field = if field.is_empty() { None } else { Some(field.clone()) };
        if !exists || stream.key_field != field {
            if field.is_some() && stream.cleaner.is_some() {
                return Err(invalid().into());
            }
            stream.cleaner = None;
            stream.is_indexing = field.is_some() && !stream.entries.is_empty();
            stream.key_field = field;
            stream.last_change_index = index;
        }
        Ok(KeyFieldSet {})
    }

    /// XERASE.
    pub(crate) fn erase_key(&mut self, index: u64, command: &EraseKey) -> Step<KeyErased> {
        let Some(stream) = self.streams.get_mut(&command.stream) else {
            return Ok(KeyErased { erased: 0, more: false });
        };
        let history = stream.history(&command.stream, command.key)?;
        let ids: Vec<_> = history.iter().map(|entry| entry.id).filter(|id| *id <= command.last_id).collect();
        for id in &ids {
            self.corners.reach("key: an entry was erased");
            stream.delete(*id, References::Delete, &mut self.corners);
            stream.last_change_index = index;
        }
        let field = Stream { key_field: stream.key_field.clone(), ..Stream::default() };
        let has_key = |fields: &Fields| field.key_of(fields) == Some(command.key);
        let pending = stream.groups.values().flat_map(|group| &group.pending);
        let kept = pending.filter(|it| it.id <= command.last_id && it.copy.as_ref().is_some_and(has_key));
        let kept: BTreeSet<EntryId> = kept.map(|it| it.id).collect();
        for id in &kept {
            stream.delete(*id, References::Delete, &mut self.corners);
            stream.max_deleted_id = stream.max_deleted_id.max(stream.last_id.min(*id));
        }
        let mut copies = kept.len();
        if command.last_id == EntryId::MAX {
            copies += stream.scheduled.extract_if(.., |(_, fields)| has_key(fields)).count();
            copies += stream.recurring.extract_if(.., |_, (fields, _)| has_key(fields)).count();
        }
        if 0 < copies {
            stream.last_change_index = index;
        }
        let letters =
            self.delete_letters(index, &command.stream, |id, letter| id <= command.last_id && has_key(letter));
        Ok(KeyErased { erased: (ids.len() + copies + letters.len()) as u64, more: false })
    }

    /// One step indexes a stream that is within the limits of the model.
    pub(crate) fn fire_key_index(&mut self, name: &StreamName) {
        if let Some(stream) = self.streams.get_mut(name) {
            self.corners.reach_if(stream.is_indexing, "key: an existing stream was indexed");
            stream.is_indexing = false;
        }
    }
}

impl Stream {
    /// The first value of the key field.
    pub fn key_of(&self, fields: &Fields) -> Option<KeyHash> {
        let field = self.key_field.as_deref()?;
        fields.iter().find(|(name, _)| *name == field).map(|(_, value)| KeyHash::of(value))
    }

    fn check_index(&self, name: &StreamName) -> Result<(), Refusal> {
        if self.key_field.is_none() {
            return Err(Refusal::NoKeyField { stream: name.clone() });
        }
        if self.is_indexing {
            return Err(Refusal::Indexing { stream: name.clone(), indexed: 0, length: self.length() });
        }
        Ok(())
    }

    /// The entries of a key, in ascending order. `name` is the name of this stream.
    pub fn history(&self, name: &StreamName, key: KeyHash) -> Result<Vec<&Entry>, Refusal> {
        self.check_index(name)?;
        Ok(self.entries.iter().filter(|entry| self.key_of(&entry.fields) == Some(key)).collect())
    }

    /// The condition of an append with these fields.
    pub(crate) fn check_key_last_id(
        &self,
        name: &StreamName,
        fields: &Fields,
        expected: EntryId,
    ) -> Result<(), Refusal> {
        self.check_index(name)?;
        let history = self.history(name, self.key_of(fields).ok_or_else(invalid)?)?;
        let last_id = history.last().map_or(EntryId::MIN, |entry| entry.id);
        if last_id == expected { Ok(()) } else { Err(Refusal::KeyLastIdDiffers { last_id }) }
    }
}
