using System.Buffers.Binary;
using System.IO.Hashing;
using NUnit.Framework;
using Redis.Server.Engine.Arithmetic;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Tests.Engine;

/// <summary>The functions that entries use are accurate, and their bits depend on nothing but the arguments.</summary>
[TestFixture]
internal sealed class PortableMathTests
{
    private const int Samples = 20_000;

    private static readonly double[] Edges =
    [
        .. ((double[])[0, double.Epsilon, 1e-310, 1e-300, 1e-20, 0.5, 1 - 1.2e-16, 1, 1 + 2.3e-16, 2, 3, 10, 22, 709.78,
            710.4, 745.1, 746, 1023, 1074, 1075, Math.PI / 2, Math.PI, 1e15 + 1, 1e22, 1e300, double.MaxValue,
            double.PositiveInfinity, double.NaN]).SelectMany(value => (double[])[value, -value]),
    ];

    private static readonly Dictionary<string, Function> Functions = new()
    {
        ["exp"] = new((x, _) => PortableExponentials.Exp(x), (x, _) => Math.Exp(x), -10, 10),
        ["log"] = new((x, _) => PortableExponentials.Log(Math.Abs(x)), (x, _) => Math.Log(Math.Abs(x)), -9, 30),
        ["log10"] = new((x, _) => PortableExponentials.Log10(x), (x, _) => Math.Log10(x), -30, 60),
        ["pow"] = new(PortableExponentials.Pow, Math.Pow, -6, 8),
        ["sinh"] = new((x, _) => PortableExponentials.Sinh(x), (x, _) => Math.Sinh(x), -10, 10),
        ["cosh"] = new((x, _) => PortableExponentials.Cosh(x), (x, _) => Math.Cosh(x), -10, 10),
        ["tanh"] = new((x, _) => PortableExponentials.Tanh(x), (x, _) => Math.Tanh(x), -10, 6),
        ["sin"] = new((x, _) => PortableTrigonometry.Sin(x), (x, _) => Math.Sin(x), -12, 30),
        ["cos"] = new((x, _) => PortableTrigonometry.Cos(x), (x, _) => Math.Cos(x), -12, 30),
        ["tan"] = new((x, _) => PortableTrigonometry.Tan(x), (x, _) => Math.Tan(x), -12, 30),
        ["asin"] = new((x, _) => PortableTrigonometry.Asin(x), (x, _) => Math.Asin(x), -8, 1),
        ["acos"] = new((x, _) => PortableTrigonometry.Acos(x), (x, _) => Math.Acos(x), -8, 1),
        ["atan"] = new((x, _) => PortableTrigonometry.Atan(x), (x, _) => Math.Atan(x), -10, 10),
        ["atan2"] = new(PortableTrigonometry.Atan2, Math.Atan2, -5, 5),
    };

    private static IEnumerable<string> Names => Functions.Keys;

    /// <summary>C libraries round differently, and Apple's tan is itself up to four ulps off.</summary>
    [TestCaseSource(nameof(Names))]
    public void AFunction_AgreesWithTheCLibrary_ButForTheLastDigit(string name)
    {
        Function function = Functions[name];
        foreach ((double x, double y) in function.Arguments())
        {
            (double ours, double theirs) = (function.Portable(x, y), function.Platform(x, y));
            long units = Math.Abs(Bits(ours) - Bits(theirs));
            if (units > 4 || double.IsNaN(ours) != double.IsNaN(theirs))
                Assert.Fail($"{name}({x:R}, {y:R}) is {ours:R}, not {theirs:R}");
        }
    }

    /// <summary>If this fails, replicas of this build diverge from those of others.</summary>
    [Test]
    public void TheBits_AreThoseOfGroupVersion4()
    {
        Crc64 sum = new(RdbFormat.Crc);
        byte[] bytes = new byte[sizeof(long)];
        foreach (Function function in Functions.Values)
        {
            foreach ((double x, double y) in function.Arguments())
            {
                BinaryPrimitives.WriteInt64LittleEndian(bytes, Bits(function.Portable(x, y)));
                sum.Append(bytes);
            }
        }

        Assert.That(sum.GetCurrentHashAsUInt64(), Is.EqualTo(4706766808751814132UL));
    }

    [Test]
    public void ResultsThatADoubleCanHold_AreExact()
    {
        for (int number = 2; number < 100; number++)
        {
            for (long power = number, n = 1; power < 1L << 53; power *= number, n++)
                Assert.That(PortableExponentials.Pow(number, n), Is.EqualTo((double)power), $"{number}^{n}");

            Assert.That(PortableExponentials.Pow(number * number, 0.5), Is.EqualTo((double)number));
        }

        for (int n = 0; n <= 22; n++)
            Assert.That(PortableExponentials.Log10(PortableExponentials.Pow(10, n)), Is.EqualTo((double)n));
    }

    private static long Bits(double value) => BitConverter.DoubleToInt64Bits(double.IsNaN(value) ? double.NaN : value);

    /// <summary>A function, and the binary exponents of the arguments that it is sampled with.</summary>
    private sealed record Function(Func<double, double, double> Portable, Func<double, double, double> Platform,
        int Lowest, int Highest)
    {
        public IEnumerable<(double X, double Y)> Arguments()
        {
            Random random = new(49);
            return Edges.SelectMany(x => Edges.Select(y => (x, y)))
                .Concat(Enumerable.Range(0, Samples).Select(_ => (Next(), Next())));

            double Next() => Math.ScaleB((2 * random.NextDouble()) - 1, random.Next(Lowest, Highest + 1));
        }
    }
}
