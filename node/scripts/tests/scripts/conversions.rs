//! Random values pass between Lua and Rust, and are compared with what Redis's documentation, serde_json and rmp make of them.

use bytes::Bytes;
use millstream_scripts::Abort;
use millstream_streams::redis::Resp;
use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use rmp::encode;
use serde_json::{Value as Json, json};

use crate::server::Server;

/// `equal(a, b)` compares two values in plain Lua. `collect()` makes enough garbage for the collector to take some steps.
const PRELUDE: &str = "
    local function equal(a, b)
        if type(a) ~= 'table' or type(b) ~= 'table' then return a == b end
        for key, value in pairs(a) do if not equal(value, b[key]) then return false end end
        for key in pairs(b) do if a[key] == nil then return false end end
        return true
    end
    local function collect() for i = 1, 20 do local garbage = ('x'):rep(2000 + i) end end ";

/// Runs `code` after the prelude. EVAL is not used, so that only `code` is subject to `memory_bytes_max`.
fn run(server: &mut Server, code: &str, arguments: &[&[u8]], memory_bytes_max: Option<usize>) -> Result<Resp, Abort> {
    let Ok(Resp::Bulk(sha)) = server.execute(&["SCRIPT", "LOAD", &format!("{PRELUDE}{code}")]) else {
        panic!("{code}")
    };
    server.host.memory_bytes_max = memory_bytes_max;
    let reply = server.execute(&[&[b"EVALSHA", &sha[..], b"0"], arguments].concat());
    server.host.memory_bytes_max = None;
    reply
}

fn literal(bytes: &[u8]) -> String {
    format!("'{}'", bytes.iter().map(|byte| format!("\\{byte:03}")).collect::<String>())
}

fn table(items: impl IntoIterator<Item = String>) -> String {
    format!("{{{}}}", items.into_iter().collect::<Vec<_>>().join(", "))
}

/// Long strings have allocations of their own, which a memory checker can watch.
fn string() -> impl Strategy<Value = Bytes> {
    prop_oneof![8 => vec(any::<u8>(), 0..12), 1 => vec(any::<u8>(), 250..260), 1 => vec(any::<u8>(), 1_100..1_200)]
        .prop_map(Bytes::from)
}

/// Replies that a script can return unchanged in RESP3. A map or set has one element, because a table has no order.
fn reply() -> impl Strategy<Value = Resp> {
    let scalar = prop_oneof![
        string().prop_map(Resp::Bulk),
        (-1i64 << 53..1 << 53).prop_map(Resp::Integer),
        any::<i16>().prop_map(|quarters| Resp::Double(f64::from(quarters) / 4.0)),
        any::<bool>().prop_map(Resp::Boolean),
        "[a-z ]{0,9}".prop_map(Resp::Line),
        "ERR [a-z]{1,9}".prop_map(Resp::Error),
        "[1-9]{30}".prop_map(Resp::BigNumber),
        "[a-z\n]{0,9}".prop_map(Resp::Verbatim),
    ];
    scalar.prop_recursive(30, 100, 4, |inner| {
        prop_oneof![
            vec(inner.clone(), 0..6).prop_map(Resp::Array),
            string().prop_map(|member| Resp::Set(vec![Resp::Bulk(member)])),
            (string(), inner).prop_map(|(name, value)| Resp::Map(vec![(Resp::Bulk(name), value)])),
        ]
    })
}

/// The Lua expression for a reply.
fn reply_in_lua(reply: &Resp, is_resp3: bool) -> String {
    let convert = |reply: &Resp| reply_in_lua(reply, is_resp3);
    match (reply, is_resp3) {
        (Resp::Bulk(bytes), _) => literal(bytes),
        (Resp::Integer(number), _) => number.to_string(),
        (Resp::Line(text), _) => format!("{{ok = '{text}'}}"),
        (Resp::Error(text), _) => format!("{{err = '{text}'}}"),
        (Resp::Array(items), _) | (Resp::Set(items), false) => table(items.iter().map(convert)),
        (Resp::Double(number), false) => format!("'{number}'"),
        (Resp::Double(number), true) => format!("{{double = {number}}}"),
        (Resp::Boolean(value), false) => u8::from(*value).to_string(),
        (Resp::Boolean(value), true) => value.to_string(),
        (Resp::BigNumber(text) | Resp::Verbatim(text), false) => literal(text.as_bytes()),
        (Resp::BigNumber(digits), true) => format!("{{big_number = '{digits}'}}"),
        (Resp::Verbatim(text), true) => {
            format!("{{verbatim_string = {{format = 'txt', string = {}}}}}", literal(text.as_bytes()))
        }
        (Resp::Set(members), true) => {
            format!("{{set = {}}}", table(members.iter().map(|member| format!("[{}] = true", convert(member)))))
        }
        (Resp::Map(pairs), false) => table(pairs.iter().flat_map(|(name, value)| [convert(name), convert(value)])),
        (Resp::Map(pairs), true) => {
            let fields = pairs.iter().map(|(name, value)| format!("[{}] = {}", convert(name), convert(value)));
            format!("{{map = {}}}", table(fields))
        }
        _ => unreachable!("{reply:?}"),
    }
}

/// Documents that both formats keep: without null, and without empty tables, which have no type in Lua.
fn document() -> impl Strategy<Value = Json> {
    let text = || prop_oneof![9 => "(?s).{0,8}", 1 => "[a-c\"/]{1100}"];
    let scalar = prop_oneof![
        text().prop_map(Json::from),
        any::<bool>().prop_map(Json::from),
        (-99_999_999_999_999i64..99_999_999_999_999, 0..47u32).prop_map(|(number, shift)| json!(number >> shift)),
        any::<i16>().prop_map(|number| json!(f64::from(number) + 0.25)),
    ];
    scalar.prop_recursive(8, 100, 5, move |inner| {
        prop_oneof![
            vec(inner.clone(), 1..20).prop_map(Json::Array),
            btree_map(text(), inner, 1..6).prop_map(Json::from_iter),
        ]
    })
}

fn document_in_lua(document: &Json) -> String {
    match document {
        Json::String(text) => literal(text.as_bytes()),
        Json::Array(items) => table(items.iter().map(document_in_lua)),
        Json::Object(fields) => table(
            fields.iter().map(|(name, value)| format!("[{}] = {}", literal(name.as_bytes()), document_in_lua(value))),
        ),
        scalar => scalar.to_string(),
    }
}

fn pack(document: &Json, out: &mut Vec<u8>) -> Option<()> {
    match document {
        Json::Null => encode::write_nil(out).ok(),
        Json::Bool(value) => encode::write_bool(out, *value).ok(),
        Json::Number(number) if number.is_i64() => encode::write_sint(out, number.as_i64()?).ok().map(drop),
        Json::Number(number) => encode::write_f32(out, number.as_f64()? as f32).ok(),
        Json::String(text) => encode::write_str(out, text).ok(),
        Json::Array(items) => {
            encode::write_array_len(out, items.len() as u32).ok()?;
            items.iter().try_for_each(|item| pack(item, out))
        }
        Json::Object(fields) => {
            encode::write_map_len(out, fields.len() as u32).ok()?;
            fields
                .iter()
                .try_for_each(|(name, value)| encode::write_str(out, name).ok().and_then(|()| pack(value, out)))
        }
    }
}

fn packed(document: &Json) -> Vec<u8> {
    let mut out = Vec::new();
    pack(document, &mut out).expect("a vector accepts all bytes");
    out
}

/// A Lua expression, and the argument that a command gets for it.
fn argument() -> impl Strategy<Value = (String, Bytes)> {
    prop_oneof![
        string().prop_map(|bytes| (literal(&bytes), bytes)),
        (-1i64 << 53..1 << 53, 0..54u32)
            .prop_map(|(number, shift)| (number >> shift).to_string())
            .prop_map(|it| (it.clone(), it.into())),
        any::<i16>().prop_map(|number| format!("{number}.25")).prop_map(|text| (text.clone(), text.into())),
        Just(("tonumber('-0')".to_owned(), "0".into())),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_reply_becomes_its_lua_value_and_back(reply in reply()) {
        let mut server = Server::new();
        server.host.reply = Some(reply.clone());
        let code = format!(
            "local two = redis.pcall('reply') redis.setresp(3) local three = redis.pcall('reply') collect()
            return {{equal(two, {}), equal(three, {}), three}}",
            reply_in_lua(&reply, false),
            reply_in_lua(&reply, true),
        );
        let expected = Resp::Array(vec![Resp::Boolean(true), Resp::Boolean(true), reply]);
        prop_assert_eq!(run(&mut server, &code, &[], None), Ok(expected));
    }

    #[test]
    fn the_host_gets_the_arguments_and_can_keep_them(calls in vec(vec(argument(), 0..40), 1..5)) {
        let mut server = Server::new();
        server.host.reply = Some(Resp::OK);
        let call = |arguments: &Vec<(String, Bytes)>| {
            format!("redis.call('reply', unpack({})) collect() ", table(arguments.iter().map(|(lua, _)| lua.clone())))
        };
        prop_assert_eq!(run(&mut server, &calls.iter().map(call).collect::<String>(), &[], None), Ok(Resp::Null));
        let expected: Vec<Vec<Bytes>> = calls.into_iter().map(|call| call.into_iter().map(|(_, word)| word).collect()).collect();
        prop_assert_eq!(&server.host.arguments, &expected);
    }

    #[test]
    fn cjson_and_cmsgpack_agree_with_other_libraries(document in document()) {
        let code = format!(
            "local value = {}
            local decoded, unpacked, packed = cjson.decode(ARGV[1]), cmsgpack.unpack(ARGV[2]), cmsgpack.pack(value)
            collect()
            assert(equal(value, decoded) and equal(value, unpacked) and equal(value, cmsgpack.unpack(packed)))
            return {{cjson.encode(value), #packed}}",
            document_in_lua(&document),
        );
        let packed = packed(&document);
        let reply = run(&mut Server::new(), &code, &[document.to_string().as_bytes(), &packed], None);
        let Ok(Resp::Array(items)) = &reply else { panic!("{reply:?}") };
        let [Resp::Bulk(encoded), Resp::Integer(length)] = &items[..] else { panic!("{items:?}") };
        prop_assert_eq!(serde_json::from_slice::<Json>(encoded).ok(), Some(document));
        prop_assert_eq!(*length, packed.len() as i64);
    }

    /// The limit is reached at a random allocation within the conversions.
    #[test]
    fn the_memory_limit_aborts_a_conversion_and_harms_nothing(
        document in document(),
        reply in reply(),
        bytes_max in 1usize..300_000,
    ) {
        let mut server = Server::new();
        server.host.reply = Some(reply);
        let work = "{
            select(2, pcall(cjson.decode, ARGV[1])), select(2, pcall(cmsgpack.unpack, ARGV[2])), redis.pcall('reply'),
            select(2, pcall(cjson.decode, ARGV[1] .. ' x')), struct.pack('sI', ARGV[1]:gsub('%z', ''), #kept),
        }";
        let (text, packed) = (document.to_string(), packed(&document));
        let arguments = [text.as_bytes(), &packed];
        let code = |end: &str| format!("local kept = {{}} {end} do kept[#kept + 1] = {work} end return kept[3]");
        let expected = run(&mut server, &code("for i = 1, 3"), &arguments, None);
        prop_assert!(matches!(expected, Ok(Resp::Array(_))), "{expected:?}");

        let stopped = run(&mut server, &code("while true"), &arguments, Some(bytes_max));
        let is_aborted = matches!(&stopped, Err(Abort(text)) if text.starts_with("ERR the script needs too much memory"));
        prop_assert!(is_aborted, "{stopped:?}");
        prop_assert_eq!(run(&mut server, &code("for i = 1, 3"), &arguments, None), expected);
    }
}

#[test]
fn the_stack_grows_for_many_results_and_deep_values_also_in_a_coroutine() {
    let work = "
        local deep = cjson.decode(('['):rep(200) .. (']'):rep(200))
        return {select('#', cmsgpack.unpack(('\\1'):rep(5e4))), #cjson.encode(deep), (cmsgpack.unpack_limit('\\1\\2\\3', 2))}";
    for code in [work.to_owned(), format!("return coroutine.wrap(function() {work} end)()")] {
        assert_eq!(Server::new().eval(&code), "*3 :50000 :400 :2");
    }
}

#[test]
fn a_key_that_lua_refuses_gives_an_error() {
    let mut server = Server::new();
    for (key, expected) in [("\\192", "nil"), ("\\202\\127\\192\\0\\0", "NaN")] {
        let reply =
            server.eval(&format!("return redis.status_reply(select(2, pcall(cmsgpack.unpack, '\\129{key}\\1')))"));
        assert_eq!(reply, format!("+table index is {expected}"));
    }
}
