using System.Globalization;
using NUnit.Framework;
using NUnit.Framework.Constraints;
using Redis.Server.Engine.Arithmetic;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Types;

namespace Redis.Server.Tests.Engine.Scripting;

/// <summary>From group version 4 on, what scripts and GEO compute does not depend on processor or C library.</summary>
[TestFixture]
internal sealed class PortableScriptTests
{
    private const int Before = GroupVersion.PortableMath - 1;

    private static IEnumerable<TestCaseData> Expressions =>
    [
        Case("math.exp(x)", PortableExponentials.Exp, Math.Exp),
        Case("math.log(x)", PortableExponentials.Log, Math.Log),
        Case("math.log10(x)", PortableExponentials.Log10, Math.Log10),
        Case("math.sinh(x)", PortableExponentials.Sinh, Math.Sinh),
        Case("math.cosh(x)", PortableExponentials.Cosh, Math.Cosh),
        Case("math.tanh(x)", PortableExponentials.Tanh, Math.Tanh),
        Case("math.sin(x)", PortableTrigonometry.Sin, Math.Sin),
        Case("math.cos(x)", PortableTrigonometry.Cos, Math.Cos),
        Case("math.tan(x)", PortableTrigonometry.Tan, Math.Tan),
        Case("math.asin(x)", PortableTrigonometry.Asin, Math.Asin),
        Case("math.acos(x)", PortableTrigonometry.Acos, Math.Acos),
        Case("math.atan(x)", PortableTrigonometry.Atan, x => Math.Atan2(x, 1)),
        Case("math.atan2(x, 0.7)", x => PortableTrigonometry.Atan2(x, 0.7), x => Math.Atan2(x, 0.7)),
        .. ((string[])["math.pow(x, 1.7)", "x ^ 1.7", "x ^ '1.7'", "loadstring('return (...) ^ 1.7')(x)"])
            .Select(power => Case(power, x => PortableExponentials.Pow(x, 1.7), x => Math.Pow(x, 1.7))),
    ];

    /// <summary>The same cached script runs on both sides of the upgrade.</summary>
    [TestCaseSource(nameof(Expressions))]
    public void TheGroupVersion_SelectsTheImplementation(string expression, Func<double, double> portable,
        Func<double, double> platform)
    {
        // Mainly arguments for which the two implementations differ.
        double[] arguments = [0.5, .. Enumerable.Range(1, 99_999).Select(i => i / 100_000.0)
            .Where(x => portable(x) != platform(x)).Take(3)];
        using LocalExecutor node = new();
        foreach (int version in (int[])[Before, GroupVersion.PortableMath])
        {
            node.Version = version;
            foreach (double x in arguments)
            {
                Reply reply = node.Run("EVAL", $"local x = ARGV[1] + 0 return string.format('%.17g', {expression})", "0",
                    x.ToString("R", CultureInfo.InvariantCulture));
                Assert.That(Parse(reply), version == Before ? IsResultOfLua(platform(x)) : Is.EqualTo(portable(x)),
                    $"{x:R}");
            }
        }
    }

    [Test]
    public void AFunctionLoadedBeforeTheUpgrade_UsesThePortablePowerAfterIt()
    {
        double x = Enumerable.Range(1, 99_999).Select(i => i / 7.0)
            .FirstOrDefault(x => PortableExponentials.Pow(x, 1.7) != Math.Pow(x, 1.7), 0.5);
        using LocalExecutor node = new() { Version = Before };
        node.Run("FUNCTION", "LOAD", "#!lua name=a\nredis.register_function('f', function(_, a) "
            + "return string.format('%.17g', a[1] ^ 1.7) end)");
        string[] call = ["FCALL", "f", "0", x.ToString("R", CultureInfo.InvariantCulture)];
        Assert.That(Parse(node.Run(call)), IsResultOfLua(Math.Pow(x, 1.7)));
        node.Version = GroupVersion.PortableMath;
        Assert.That(Parse(node.Run(call)), Is.EqualTo(PortableExponentials.Pow(x, 1.7)));
    }

    /// <summary>0/0 has one sign on x86-64 and the other on ARM.</summary>
    [TestCase("string.format('%f %5G %e', n, n, n)")]
    [TestCase("struct.pack('>df', n, n)")]
    [TestCase("cmsgpack.pack(n)")]
    [TestCase("bit.tohex(n)")]
    [TestCase("n .. ''")]
    public void AllNaNs_LookAlike(string expression)
    {
        using LocalExecutor node = new();
        string[] nans = ["0/0", "-(0/0)", @"struct.unpack('>d', '\127\248\0\0\0\0\0\7')"];
        Reply[] replies = [.. nans.Select(nan => node.Run("EVAL", $"local n = {nan} return {expression}", "0"))];
        Assert.That(replies.Select(reply => reply.Kind), Is.All.EqualTo('$'));
        Assert.That(replies.Select(reply => reply.Text), Is.All.EqualTo(replies[0].Text));
    }

    [Test]
    public void Floats_AreFormattedAndParsedAsByRedis() => ReferenceRedis.Check(redis =>
    {
        const string script = """
            local texts = {}
            local numbers = {0, -1 / math.huge, 0.5, 1.5, 2.5, -0.125, 0.375, 9.5, 99999.95, 1e-5, 0.0001, 1e14, 1e15, 1e23,
              123456789012345, 0.1, 1/3, 5e-324, 1.7976931348623157e308, math.huge, -math.huge, 2 ^ -20, math.ldexp(0.5, 1024),
              tonumber('9007199254740993.0000000000000000001'), tonumber('2.2250738585072011e-308')}
            for _, n in ipairs(numbers) do
              texts[#texts + 1] = n .. ''
              for _, head in ipairs{'%', '%.0', '%.', '%.2', '%#', '%#.0', '%+12.3', '%-12.1', '% 012.4', '%.17', '%.60'} do
                for kind in ('eEfgG'):gmatch('.') do texts[#texts + 1] = head .. kind .. ' ' .. (head .. kind):format(n) end
              end
            end
            return texts
            """;
        using LocalExecutor node = new();
        Reply[] theirs = redis.Run([new Request("EVAL", script, "0")]).Single().Elements;
        Assert.That(theirs, Has.Length.EqualTo(25 * 56));
        Assert.That(node.Run("EVAL", script, "0").Elements.Select(text => text.AsString),
            Is.EqualTo(theirs.Select(text => text.AsString)));
    });

    /// <summary>
    /// Limits and pauses are counted in instructions, so members of both releases must count the same.
    /// </summary>
    [Test]
    [Platform("Linux")]
    public void BeforeTheUpgradeAScript_TakesTheStepsOfRelease020()
    {
        const string script = """
            local start, order = os.clock(), {}
            for i = 1, 1000 do
              local _ = string.format('%f %d', math.exp(i / 9) ^ 1.5, i) .. math.pow(i, 0.5) .. loadstring('return 2^3')()
            end
            for _, name in pairs{[math.exp] = 'a', [math] = 'b', [os] = 'c', [os.clock] = 'd', [{}] = 'e', [cjson] = 'f'} do
              order[#order + 1] = name
            end
            return math.floor((os.clock() - start) * 1e5 + 0.5) .. table.concat(order)
            """;
        using LocalExecutor node = new() { Version = Before };
        Assert.That(node.Run("EVAL", script, "0").AsString, Is.EqualTo("425ecabfd"));
    }

    [Test]
    public void StoredDistances_FollowTheGroupVersion()
    {
        GeoPoint centre = new(13.4, 52.5);
        GeoPoint far = Enumerable.Range(0, 50_000)
            .Select(i => GeoHash.PointOf(GeoHash.Encode(new GeoPoint(i / 300.0, i / 700.0)).FirstScore))
            .MaxBy(point => Math.Abs(Distance(point, Before) - Distance(point, GroupVersion.PortableMath)));
        using LocalExecutor node = new();
        node.Run("GEOADD", "places", far.Longitude.ToString("R", CultureInfo.InvariantCulture),
            far.Latitude.ToString("R", CultureInfo.InvariantCulture), "far");
        foreach (int version in (int[])[Before, GroupVersion.PortableMath])
        {
            node.Version = version;
            node.Run("GEOSEARCHSTORE", "near", "places", "FROMLONLAT", "13.4", "52.5", "BYRADIUS", "3e7", "m", "STOREDIST");
            Assert.That(Parse(node.Run("ZSCORE", "near", "far")), Is.EqualTo(Distance(far, version)));
        }

        double Distance(GeoPoint point, int version) => GeoShape.Distance(centre, point, new GeoTrigonometry(version));
    }

    /// <summary>On Windows, Lua has a C library of its own, which may round differently from that of .NET.</summary>
    private static EqualNumericWithoutUsingConstraint<double> IsResultOfLua(double resultOfDotNet) =>
        Is.EqualTo(resultOfDotNet).Within(OperatingSystem.IsWindows() ? 1 : 0).Ulps;

    private static double Parse(Reply reply) => double.Parse(reply.AsString, CultureInfo.InvariantCulture);

    private static TestCaseData Case(string expression, Func<double, double> portable, Func<double, double> platform) =>
        new TestCaseData(expression, portable, platform).SetArgDisplayNames(expression);
}
