namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>
/// Generates the texts of scripts that would show a node's past: tables lose and regain keys while garbage piles up,
/// stacks grow, errors are caught, and every library is used. A script notes all that it sees, its own work included,
/// and stores a hash of the notes under its key. Unlike those of <see cref="ScriptGenerator"/>, it is not for Redis.
/// </summary>
/// <param name="random">Makes the choices.</param>
/// <param name="size">The largest number of rounds of a loop. Strings are up to 30 times as long.</param>
internal sealed class WastefulScripts(Random random, int size)
{
    private const string Start = """
        local notes, s, kept = '', 'some text, 12', {}
        local doc = cjson.decode('{"etag":38,"currency":31,"note":78,"owner":92,"city":63,"token":18,"items":75}')
        local function note(v) notes = redis.sha1hex(notes .. tostring(v)) end
        local function list(t) for k, v in pairs(t) do note(k) note(type(v)) end end
        local function deep(n, f) if n > 0 then return 1 + deep(n - 1, f) end f() return 0 end

        """;

    private const string End = """

        list(doc) note(s) note(string.format('%.17g', os.clock()))
        if KEYS[1] then redis.call('set', KEYS[1], redis.sha1hex((redis.call('get', KEYS[1]) or '') .. notes)) end
        return notes
        """;

    private static readonly string[] Fields = ["etag", "currency", "note", "owner", "city", "token", "items", "new"];

    /// <summary>A table or a function as a key, but a string where the order of such keys is not fixed.</summary>
    public static string ObjectKey(string expression) => OperatingSystem.IsLinux() ? expression : $"'{expression}'";

    /// <summary>A whole script, or the body of a function with the parameters KEYS and ARGV.</summary>
    public string Next() =>
        Start + string.Join('\n', Enumerable.Range(0, random.Next(1, 7)).Select(_ => Statement(2))) + End;

    private string Pick(params string[] choices) => choices[random.Next(choices.Length)];

    private int Rounds() => 1 + (int)Math.Pow(size, random.NextDouble());

    private string Key() => Pick($"'{Pick(Fields)}'", $"'{Pick(Fields)}'", $"'{Pick(Fields)}'",
        ObjectKey("kept"), ObjectKey("note"), $"{random.Next(9)}", "1.5", "string.rep('long key', 9)");

    private string Statement(int depth)
    {
        if (depth == 0)
            return random.Next(3) == 0 ? Garbage() : Simple();
        string inner = Statement(depth - 1), key = Key();
        return random.Next(12) switch
        {
            < 3 => $"doc[{key}] = nil {inner} {Garbage()} doc[{key}] = #s",
            3 => $"for round = 1, {random.Next(1, 4)} do {inner} end",
            4 => $"note(select(2, pcall(function() {inner} {Failure()} end)))",
            5 => $"xpcall(function() {Failure()} end, function(e) note(e) {inner} end)",
            6 => $"deep({Rounds()}, function() {inner} end)",
            7 => $"do local step = coroutine.wrap(function() {inner} coroutine.yield() list(doc) end) step() "
                + $"{Garbage()} step() end",
            8 => $"note(string.gsub('ab', '.', function(c) {inner} return c .. c end))",
            9 => $"note(setmetatable({{}}, {{__index = function() {inner} end}}).x)",
            _ => inner,
        };
    }

    private string Garbage() => Pick(
        $"for i = 1, {Rounds()} do local t = {{i, {{}}}} end",
        $"for i = 1, {Rounds()} do local text = 'short' .. i end",
        $"for i = 1, {Rounds()} do local f = function() return i end end",
        $"for i = 1, 8 do local text = string.rep('garbage', {Rounds() * 4}) end",
        $"do local text = '' for i = 1, {Rounds() / 10} do text = text .. i .. ',' end end",
        $"for i = 1, {Rounds() / 10} do coroutine.resume(coroutine.create(deep), i % 50, gcinfo) end",
        "note(#cjson.encode(ARGV))");

    private string Failure() => Pick("", "error('own')", "error({})", "cjson.decode('[[[')", "redis.call('nosuch')",
        "local x = nil .. s", "string.x = 1", "local t = {} setmetatable(t, {__call = t}) t()", "struct.pack('?')");

    private string Simple() => Pick(
        $"doc[{Key()}] = nil", $"doc[{Key()}] = {random.Next(100)}", $"doc[{ObjectKey("{}")}] = true",
        "doc[next(doc) or 1] = nil", $"note(select(2, pcall(next, doc, {Key()})))",
        $"for i = 1, 20 do note(select(2, pcall(next, doc, {Pick("'f'", "'short'", "s")} .. i))) end",
        $"for i = 1, {Rounds() / 20} do doc['f' .. i] = i end for i = 1, {Rounds()}, 2 do doc['f' .. i] = nil end",
        $"for i = 1, {Rounds()} do kept[#kept + 1] = {Pick("i", "{}", "'kept' .. i", "s")} end",
        $"for i = 1, {Rounds()} do kept[i] = nil end note(#kept)",
        "do local mt = {} local t = setmetatable({}, mt) mt.__mode = 'kv' t[{}] = {} kept.weak = t end",
        "list(kept.weak or {})",
        $"s = string.rep(s:sub(1, 30), {Rounds()})", "s = s:upper():reverse():lower()", "s = s:sub(2) .. #s",
        "for i = 1, 300 do kept[s] = s == s:lower() or s < 'some' end",
        $"do local big = s for i = 1, {random.Next(1, 8)} do big = big .. big end note(#big) end",
        "note(s:find('%d+')) note(s:gsub('%s', '_', 9)) note(s:sub(1, 99):gmatch('%a+')())",
        "note(s:sub(1, 99):gsub('%a', {e = 3})) for i = 1, 500 do kept.sum = select(2, i, i ^ 2) % 2^8 end",
        "note(string.format('%q %5.2f %x', s:sub(1, 99), #s / 7, #s))",
        "note(select(2, pcall(cjson.encode, doc)))", "note(cmsgpack.pack(doc))",
        "list(cmsgpack.unpack(cmsgpack.pack(doc)))",
        "note(struct.unpack('>I2', struct.pack('>I2s', #s % 9, s)))",
        "note(bit.bxor(#s, s:byte(1) or 0, bit.rol(#notes, 7))) note(math.sin(#s) + #s ^ 0.3)",
        "if KEYS[1] then note(math.random(1000)) end", $"math.randomseed({random.Next(99)}) note(math.random())",
        $"do local t = {{}} for i = 1, {Rounds() / 10} do table.insert(t, i * 7 % 31) end table.sort(t) "
            + "table.remove(t, 1) note(table.concat(t, ',')) end",
        "note(loadstring('return {} -- a chunk with a name that Lua does not intern')())",
        "note(pcall(loadstring('return #ARGV')))", "list(_G)", $"list({Pick("cjson", "redis", "string", "math")})",
        $"doc[{ObjectKey("getmetatable(_G)")}] = 1", $"doc[{ObjectKey("string.rep")}] = getmetatable('')",
        "ARGV[#ARGV + 1] = doc note(#ARGV) ARGV[#ARGV] = nil",
        $"note(cjson.encode_number_precision()) cjson.encode_number_precision({random.Next(1, 15)})",
        $"redis.setresp({random.Next(2, 4)})", "note(collectgarbage('count'))",
        "if KEYS[1] then note(redis.call('strlen', KEYS[1])) end");
}
