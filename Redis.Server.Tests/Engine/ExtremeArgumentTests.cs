using System.Text;
using NUnit.Framework;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Tests.Engine.Rdb;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine;

/// <summary>No argument at the edge of its type makes a command or a Lua function end in an internal error.</summary>
[FixtureLifeCycle(LifeCycle.InstancePerTestCase)]
internal sealed class ExtremeArgumentTests : IDisposable
{
    private static readonly string[] Words =
    [
        "", "0", "-1", "2147483647", "2147483648", "-2147483648", "-2147483649", "4294967296", "4611686018427387904",
        "9223372036854775807", "-9223372036854775807", "-9223372036854775808", "18446744073709551615", "inf", "-inf",
        "nan", "1e308", "-1e308", "5e-324", "1e4000", "(", "[", "-", "+", "*", "$", "#", "*->", "\\", "\u00ff", "i64",
        "18446744073709551615-18446744073709551615", "(0-0", "-*", "180", "-85.05112878",
    ];

    private static readonly string[] LuaValues =
    [
        "nil", "true", "0", "1", "-1", "3", "0.5", "2^31-1", "2^31", "-2^31", "2^32", "2^53", "2^63", "-2^63", "1e308",
        "5e-324", "1/0", "-1/0", "0/0", "''", "'abc'", "'get'", @"'\255\0'", "{}", "{1,'a'}", "{[2^31]=1}", "{[1/0]=1}",
        "{err=1}", "type", "cjson.null",
    ];

    // Pieces of formats, patterns, JSON, MessagePack and Lua.
    private static readonly string[] Pieces =
        (@"% % % . 0 1 9 99 2147483647 4294967296 - + * ? ^ $ ( ) [ ] { } # ! > : , \32 \34 \\ \\u d800 a b c d e f "
        + @"g i I l q s x \145 \129 \192 \203 \207 \219 \221 \223 \255 \127\255\255\255 \128\0\0\0").Split(' ');

    // With a large number, these rightly build a value or a reply of that size.
    private static readonly string[] SizedByNumber = ["setbit", "bitfield", "srandmember", "hrandfield", "zrandmember"];

    private static readonly ScriptLimits Limits = new(Instructions: 1_000_000, Memory: 4 << 20);

    private readonly Random _random = new((int)TestDefaults.Seed);
    private readonly EngineGroup _group = new(GroupVersion.Newest);
    private readonly Dictionary<string, string> _failures = [];

    public void Dispose() => _group.Dispose();

    [Test]
    [LongInGate]
    public void Commands_HaveNoInternalError()
    {
        DocumentedCommands commands = new(_random, _group.Engines[0]);
        IEnumerable<string> names =
            from command in _group.Engines[0].Context.Table.Commands
            from row in command.Subcommands.Count > 0 ? command.Subcommands : [command]
            where row.Handler is not null && DocumentedCommands.GroupOf(row.FullName) != "server"
            orderby row.Ordinal
            select row.FullName;
        foreach (IGrouping<string, string> family in names.GroupBy(DocumentedCommands.GroupOf))
        {
            string[] own = [.. family];
            for (int step = 0; step < own.Length * TestScale.Of(100); step++)
            {
                if (step % 20 == 0)
                    Refill();
                Run(WithExtremes(commands.Next(Pick(own))));
            }
        }

        Assert.That(_failures.Count, Is.Zero, string.Join('\n', _failures));
    }

    [Test]
    [LongInGate]
    public void LuaFunctions_HaveNoInternalError()
    {
        Scripts.Of(_group.Engines[0].Context).Monitor.Host = null; // no leader decides about a long script
        string costs = SourceTree.PathOf("Redis.Server.Tests", "Engine", "Scripting", "costs.txt");
        foreach (string function in File.ReadLines(costs).Skip(1).Select(line => line.Split(' ')[1]))
        {
            for (int left = TestScale.Of(40); left > 0; left--)
            {
                string arguments = string.Join(", ", Enumerable.Range(0, _random.Next(1, 5)).Select(LuaValue));
                Run(new Request("EVAL", $"return {function}({arguments})", "0"));
            }
        }

        Assert.That(_failures.Count, Is.Zero, string.Join('\n', _failures));
    }

    private void Refill()
    {
        string wide = Pick(["m4", new string('v', 70)]);
        _group.Run("FLUSHALL", "SET s1 12", $"RPUSH l1 1 2 m1 {wide}", $"HSET h1 m1 1 m2 2 {wide} 3",
            $"SADD e1 1 2 {Pick(["3", wide])}", $"ZADD z1 1 m1 2 m2 inf {wide}", "GEOADD g1 13.1 13.2 m1 13.3 13.4 m2",
            "PFADD p1 a b", "XADD x1 1-0 f v", "XADD x1 2-0 f v", "XGROUP CREATE x1 g 0",
            "XREADGROUP GROUP g ann COUNT 1 STREAMS x1 >");
    }

    private Request WithExtremes(Request request)
    {
        byte[][] args = [.. request.Args];
        for (int i = 1; i < args.Length; i++)
        {
            string word = Pick(Words);
            bool isNumber = args[i] is [(>= (byte)'0' and <= (byte)'9') or (byte)'-', ..];
            bool isTooLarge = word.Length > 9 && SizedByNumber.Contains(request.Name);
            if (_random.Next(isNumber ? 3 : 20) == 0 && !isTooLarge)
                args[i] = Encoding.Latin1.GetBytes(word);
        }

        return new Request(_random.Next(20) == 0 ? args[.._random.Next(1, args.Length + 1)] : args);
    }

    private string LuaValue(int position) => _random.Next(2 + position) == 0
        ? $"'{string.Concat(_random.GetItems(Pieces, _random.Next(1, 4)))}'" : Pick(LuaValues);

    private void Run(Request request)
    {
        try
        {
            _group.Apply(new RequestHeaders { Limits = Limits }.Wrap(TestClient.Encode(request)));
        }
        catch (SimulationException failure) when (failure.InnerException is InternalErrorException error)
        {
            _failures.TryAdd($"{error.InnerException!.GetType().Name} {error.InnerException.StackTrace}", $"{request}");
        }
    }

    private string Pick(string[] choices) => choices[_random.Next(choices.Length)];
}
