"""Random Lua programs over the operators and libraries, with values at the edges of their ranges.

`$name` in a template stands for one of TEMPLATES[name]. The programs avoid what Lua leaves unspecified: the order of `pairs` and
of assignments, and the length of a table with holes. They also avoid the differences that docs/reference/values.md lists.
"""

import random
import re

# A line with two spaces in a row has several templates.
SOURCES = {
    "number": r"""
        0  1  2  3  -1  -2  7  10  100  255  256  0.5
        -0.5  1.5  2.5  -2.5  0.1  19.99  1e-5  1e-4  0.3  1e14  1e15  1e100  5e-324
        123456789012345  99999999999999.9  1735689600123  1.7976931348623157e308  0xff
        0xffffffff  0xffffffffffffffff  .5  5.  1E3
        (2^31-1)  (2^31)  (-2^31)  (-2^31-1)  (2^32)  (2^32+2)  (2^53)  (2^53+2)  (2^63)  (-2^63)  (2^64)  (1/0)  (-1/0)  (0/0)
        tonumber('-0')  math.pi  ($number * $number)  ($number / $number)  ($number + $number)
    """,
    "index": """
        0  1  1  2  3  4  5  6  -1  -2  -3  -7  1.9  -1.9  '2'  nil  1e10  -1e10  (2^31)  (2^32+2)  (2^53)  (2^63)  (1/0)  (0/0)
    """,
    "position": "1  1  2  3  4  0  -1  -3  1.9  '2'  (2^32+2)",
    "small": "0  1  2  3  8  10  -1  -4  1.9  '2'",
    "step": "0  1  1  2  -1  -3  0.5  -0.25  '2'  (2^32+2)",
    "name": "continue  type  typeof  export  const  goto  _",
    "count": "0  1  2  3  -1  2.9  '2'  (2^32+2)  (2^53)  (0/0)",
    "text": r"""
        ''  'a'  'hello'  'Hello World'  'a,b,,c'  ' 12 '  'key:{tag}:17'
        '(a(b)c)'  'a.b-c'  'a\0b'  '\0'  '\255\128'  '%d'  'gG ~'
        '\x41'  '\u{41}'  '\u00e9'  'a\z b'  '\65\066\0067'  '\a\b\f\n\r\t\v\\\"\''  '\q\/'  [[a\nb]]  [==[]]--]==]  'é'
        ('x'):rep(120)  ('\0y'):rep(60)  $numeral  $number  ($text .. $text)
    """,
    "numeral": r"""
        '0'  '10'  '-7'  '+7'  '1.5'  '1e3'  '1e'  '0x10'  '-0x10'
        '0x1p4'  '0x'  ' 1'  '1\n'  '1 2'  '1\0'  '.'  '.5'  '5.'  '010'
        'inf'  'nan'  '-inf'  'infinity'  '1e999'  '9007199254740993'  '18446744073709551616'  'zz'  'ff'  '0b11'  '1_000'  ''
    """,
    "operand": "$number  $number  $number  $numeral",
    "scalar": "$number  $number  $text  $text  true  false",
    "value": "$scalar  $scalar  nil  $list  $record  cjson.null",
    "list": "{}  {1, 2, 3}  {'a', 'b', 'c', 'd', 'e'}  {$scalar}  {$scalar, $scalar, $scalar}  {$list, $record}  {1, 2, n = 5}",
    "record": """
        {a = $scalar}  {[$text] = $list}  {[0] = 1}  {[2] = 'b'}  {[12] = 1}  {[1.5] = 1}  {[-1] = 1}  {[true] = 1}  {[2^53] = 1}
    """,
    "pattern": r"""
        ''  'l'  'l+'  '.'  '.-'  '^h'  'o$$'  '^$$'  '%a+'  '%d+'
        '%s*'  '%w+'  '%p'  '%c'  '%x%x'  '%u'  '%L'  '%z'  '%Z+'  '%g+'  '%G'
        '[%g]'  '%%g'  '[^,]*'  '[a-e]'  '[]]'  '[%a-]'  '[\128-\255]'
        '()'  '(l)(l)'  '()l()'  '(.)%1'  '%b()'  '%f[%w]%w+'  '%f[%z]'
        '\0'  '.\0b'  '\0.'  '%.'  '('  '%'  '[a'  'a?b?'  '{(.-)}'  1  ($pattern .. $pattern)
    """,
    "replacement": r"""
        ''  'x'  '%0%0'  '<%1>'  '%2'  '%%'  '%-'  '%\0'  'x%'  $number  {l = 1.1 * 3, a = false}  string.upper
        function() return $value end  function(...) return select('#', ...) end
    """,
    "directive": r"""
        '%d'  '%i'  '%5d'  '%-5d|'  '%05d'  '%+d'  '%.3d'  '%u'  '%x'
        '%#X'  '%o'  '%c'  '%3c'  '%e'  '%.0f'  '%f'  '%.99f'  '%10.3f'
        '%g'  '%.17g'  '%G'  '%s'  '%s'  '%5s'  '%-5s|'  '%.2s'  '%q'  '%%'  '%a'  '%'  'a\0%s'  ($directive .. $directive)
    """,
    "arithmetic": "+  -  *  /  %  ^",
    "comparison": "==  ~=  <  <=  >  >=",
    "math": "abs  acos  asin  atan  ceil  cos  cosh  deg  exp  floor  frexp  log  log10  modf  rad  sin  sinh  sqrt  tan  tanh",
    "math2": "atan2  fmod  mod  log  max  min  pow  ldexp  floor",
    "bit": "tobit  bnot  bswap  tohex  band  bor  bxor  lshift  rshift  arshift  rol  ror",
    "json": r"""
        1  -0  1.5  1e3  1E-2  1e999  12345678901234567890  9007199254740993  0.1  01
        +1  .5  1.  0x10  nan  -inf  Infinity  -  null  true
        tru  ""  "a"  "\u00e9"  "\ud83d\ude00"  "\ud83d"  "\u0000"
        "\/\b\f\n\r\t"  "\x"  "é"  []  {}  [$json]  [$json, $json]  [$json,]
        {"a": $json}  {"a": $json, "a": $json}  {"1": $json, "b": $json}  $json $json
    """,
    "packed": r"""
        \0  \127  \224  \192  \193  \194  \195  \161a  \162a  \144  \128  \196\1a  \212\0\0  \204$byte  \208$byte  \205$byte$byte
        \209$byte$byte  \206$word  \210$word  \202$word  \207$word$word  \211$word$word  \203$word$word  \217\1a  \145$packed
        \146$packed$packed  \129$packed$packed  \220\0\1$packed  $packed$packed
    """,
    "byte": r"\000  \001  \127  \128  \255",
    "word": "$byte$byte$byte$byte",
    "layout": """
        b  B  h  H  i  I  l  L  T  f  d  i1  I2  i3
        I3  i7  i8  I8  i16  I16  s  c  c0  c3  x  >$layout  <$layout  !$layout  !4$layout
        $layout$layout  $layout $layout
    """,
    "event": """
        __add  __sub  __mul  __div  __mod  __pow  __unm  __concat  __len  __lt  __le  __eq  __index  __call  __tostring
        __metatable
    """,
    "use": """
        a $arithmetic b  $number $arithmetic a  -a  #a  #a + 1  -#a  #a ^ 2
        2 ^ #a  a .. b  1 .. a  a $comparison b  a.x  a[2]  a(1)
        #a .. #'abc'  table.getn(a)  unpack(a)  type(getmetatable(a))  rawequal(a, b)  cjson.encode(a)  cmsgpack.pack(a)
    """,
    "operators": """
        return $operand $arithmetic $operand  return $operand $arithmetic $operand $arithmetic $operand  return -$operand
        return $scalar $comparison $scalar  return $text $comparison $text
        return $text .. $text  return $number .. ''  return #$text
        return $value and $value or not $value  return tostring($scalar)  return tonumber($text)  return type($value)
        return tonumber($numeral, $small)  return tonumber($numeral, 16), tonumber($numeral, 36)  return $text
        local t = {} t[$number .. ''] = 1 return t  local t = {} t[$scalar] = 1 return t  return select($small, 'a', 'b', 'c')
        return select('#', $value, nil)  return assert($value, 'text')  return rawget($list, $scalar)  return next({$value})
        return pcall(error, $value, 0)
        return pcall(function() error($scalar) end)  return pcall(function() error($scalar, 0) end)
        return xpcall(function() error({$scalar}) end, function(e) return e, 2 end)  return loadstring('return ' .. $number)()
        local t = {} for i = $step, $number, $step do t[#t + 1] = i if #t > 5 then break end end return t
        local t = {} for i, v in ipairs($list) do t[i] = v end return t
        local t = {} for i = 1, 3 do local n = i t[i] = function() n = n + i i = 0 return n end end return t[1](), t[1](), t[3]()
        local $name = 1 local n = 0 repeat local done = n > 1 n = n + 1 until done return n
        local function f(a, ...) return select('#', ...), a, ... end return f(f($value, $value)), (f(1, 2)), f($value, nil)
        local a, b, c = $value, $value a, b = b, a return a, b, c
        local n = 1 local function f() n = n + 1 return n end return n + f(), n .. f()
        return coroutine.wrap(function(...) return coroutine.yield(...) end)($value, $value)
        local m = {$event = function() return $scalar end} local a, b = setmetatable({1}, m), setmetatable({}, m) return $use
    """,
    "string": """
        return string.sub($text, $index, $index)  return string.sub($text, $index)  return string.byte($text, $index, $index)
        return string.char($small, 255, $small)  return string.rep($text, $count)  return string.len($text), string.reverse($text)
        return string.upper($text), string.lower($text)  return string.find($text, $pattern, $index)
        return string.find($text, $pattern)  return string.find($text, $text, $index, true)  return string.match($text, $pattern)
        return string.match($text, $pattern, $index)  return string.gsub($text, $pattern, $replacement)
        return string.gsub($text, $pattern, $replacement, $count)  return ('hello'):sub($index, $index)
        local t = {} for a, b in string.gmatch($text, $pattern) do t[#t + 1] = {a, b} end return t
        return string.format($directive, $number, $number)  return string.format($directive, $text, $scalar)
    """,
    "table": """
        return table.concat($list, $text)  return table.concat($list, ',', $index, $index)  return unpack($list, $index, $index)
        local t = $list table.insert(t, $value) return t  local t = $list table.insert(t, $position, $scalar) return t
        local t = $list return t, table.remove(t, $index)  local t = $list return t, table.remove(t)
        return table.getn($list), table.maxn($record)  return table.foreachi($list, function(i, v) return v end)
        local t = {$text .. '', $text .. '', $text .. '', $text .. ''} table.sort(t) return t
        local t={} for i=1,40*$position%97 do t[i]=i*7%31 end table.sort(t, function(a, b) return a % 3 < b % 3 end) return t
    """,
    "numbers": """
        return math.$math($operand)  return math.$math2($operand, $operand)  return math.max($number, $number, $number)
        math.randomseed($number) return math.random(), math.random($count), math.random($position, $index)
        return bit.$bit($operand)  return bit.$bit($operand, $operand)  return bit.$bit($number, $number, $number)
    """,
    "encodings": """
        return cjson.encode($value)  return cjson.decode([==[$json]==])  return cjson.decode(cjson.encode($value))
        return cmsgpack.pack($value, $value)  return cmsgpack.unpack('$packed')  return cmsgpack.unpack_one('$packed', $count)
        return cmsgpack.unpack_limit('$packed', $count, $count)  return cmsgpack.unpack(cmsgpack.pack($value))
        return struct.pack('$layout', $scalar, $scalar, $scalar)  return struct.size('$layout')
        return struct.unpack('$layout', '$word$word$word$word$word')  return struct.unpack('$layout', '$word$word$word', $index)
        return redis.sha1hex($scalar)  return redis.call('echo', $scalar)
    """,
}
TEMPLATES = {name: re.split(r"\s{2,}", source.strip()) for name, source in SOURCES.items()}
AREAS = ["operators", "string", "table", "numbers", "encodings"]
NESTING_MAX = 6


def expand(name: str, chance: random.Random, depth: int = 0) -> str:
    """Returns a random text of TEMPLATES[name]. `$$` stands for a dollar sign."""
    templates = [one for one in TEMPLATES[name] if depth < NESTING_MAX or f"${name}" not in one]
    template = chance.choice(templates)
    return re.sub(r"\$(\$|\w+)", lambda found: "$" if found[1] == "$" else expand(found[1], chance, depth + 1), template)


def program(chance: random.Random) -> str:
    """Returns the body of a function."""
    # Two minus signs would begin a comment, except in the one template that has them in a long string.
    return re.sub(r"(?<!\])--", "- -", expand(chance.choice(AREAS), chance))
