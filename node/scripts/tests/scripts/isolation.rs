//! A script leaves nothing in Lua for the next one.

use crate::server::Server;

#[test]
fn every_table_that_scripts_share_is_read_only() {
    let script = "
        local seen, writable = {[KEYS] = true, [ARGV] = true}, {}
        local function visit(name, value)
            if type(value) ~= 'table' or seen[value] then return end
            seen[value] = true
            if pcall(rawset, value, 'x', 1) then writable[#writable + 1] = name end
            visit(name .. ' metatable', getmetatable(value))
            for key, field in pairs(value) do visit(key, field) end
        end
        visit('_G', _G)
        visit('string metatable', getmetatable(''))
        return {seen[cjson], writable}";
    assert_eq!(Server::new().eval(script), "*2 :1 *0");
}

#[test]
fn settings_last_for_one_script() {
    let mut server = Server::new();
    server.eval("cjson.encode_number_precision(2) redis.setresp(3) math.randomseed(1)");
    let script =
        "local a = math.random() math.randomseed(1) return {cjson.encode(1.234), true, a == math.random() and 1 or 0}";
    assert_eq!(server.eval(script), "*3 $5 1.234 :1 :0");
}

#[test]
fn variables_of_a_library_last_for_one_call() {
    let mut server = Server::new();
    let code = "#!lua name=a\nlocal n = 0 redis.register_function('f', function() n = n + 1 return n end)";
    server.send(&["FUNCTION", "LOAD", code]);
    assert_eq!([(); 2].map(|()| server.send(&["FCALL", "f", "0"])), [":1", ":1"]);
}

#[test]
fn the_interpreter_moves_between_threads() {
    let mut server = Server::new();
    assert_eq!(server.eval("return 1"), ":1");
    assert_eq!(std::thread::spawn(move || server.eval("return 1")).join().ok(), Some(":1".into()));
}
