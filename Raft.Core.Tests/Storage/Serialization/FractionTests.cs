using System.Globalization;
using System.Numerics;
using System.Runtime.InteropServices;
using System.Runtime.Serialization;
using System.Text;
using NUnit.Framework;

namespace Raft.Core.Tests.Storage.Serialization;

/// <summary>The numeric types that .NET 11 has added are stored as numbers.</summary>
public sealed class FractionTests
{
    [Test]
    public void AValue_IsRestoredBitForBit()
    {
        AssertRestored<Decimal32>();
        AssertRestored<Decimal64>();
        AssertRestored<Decimal128>();
        AssertRestored<BFloat16>();

        static void AssertRestored<T>()
            where T : unmanaged, IFloatingPointIeee754<T>, IMinMaxValue<T>
        {
            T[] values =
            [
                default, T.Zero, T.NegativeZero, T.MinValue, T.MaxValue, T.Epsilon, -T.Pi, -T.Pi / Parse<T>("10000"),
                T.NaN, -T.NaN, T.PositiveInfinity, T.NegativeInfinity, Parse<T>("10.00"), Parse<T>("1E+3"),
            ];
            Assert.That(MemoryMarshal.AsBytes(Images.Restore(values).AsSpan()).ToArray(),
                Is.EqualTo(MemoryMarshal.AsBytes(values.AsSpan()).ToArray()), typeof(T).Name);
        }
    }

    [Test]
    public void AValue_IsStoredAsItsDigits() => Assert.That(
        Encoding.UTF8.GetString(Images.Write(Parse<Decimal64>("19.90"), typeof(Decimal64)).ToArray()),
        Is.EqualTo("[19.90]"));

    [Test]
    public void AMember_MayBecomeAnotherTypeThatHoldsItsValue()
    {
        AssertKept<Decimal32, Decimal64>("19.99");
        AssertKept<Decimal64, Decimal32>("19.99");
        AssertKept<decimal, Decimal128>("19.990");
        AssertKept<Decimal128, decimal>("19.990");
        AssertKept<double, Decimal64>("0.1");
        AssertKept<Decimal64, long>("20");
        AssertKept<int, Decimal32>("20");
        AssertKept<BFloat16, float>("1.5");
        AssertKept<Half, BFloat16>("1.5");
    }

    /// <summary>The types of each pair have the same size, and other bits for these values.</summary>
    [Test]
    public void AValueWithoutDigits_IsNeverReadAsAnotherNumber([Values("NaN", "Infinity", "-Infinity")] string text)
    {
        AssertKept<float, Decimal32>(text);
        AssertKept<Decimal32, float>(text);
        AssertKept<double, Decimal64>(text);
        AssertKept<Half, BFloat16>(text);
        AssertKept<BFloat16, Half>(text);
        AssertKept<Decimal32, Decimal128>(text);
        AssertRefused<Decimal128, decimal>(text);
    }

    [Test]
    public void ANumberThatDoesNotFit_IsRefused()
    {
        AssertRefused<Decimal64, Decimal32>("1234567.8");
        AssertRefused<Decimal64, Decimal32>("1E+200");
        AssertRefused<Decimal64, decimal>("1E-40");
        AssertRefused<Decimal32, int>("0.5");
        AssertRefused<float, BFloat16>("19.99");
    }

    [Test]
    public void AnAddedMember_IsIgnoredByTheEarlierBuild_OnlyWhileItIsUnset()
    {
        Assert.That(Images.Reread<Later.Tea, Tea>(new("tea")).Name, Is.EqualTo("tea"));
        Later.Tea free = new("tea") { Fee = Decimal64.Zero };
        Assert.Throws<SerializationException>(() => Images.Reread<Later.Tea, Tea>(free));
    }

    private static T Parse<T>(string text)
        where T : INumber<T> => T.Parse(text, NumberStyles.Float, CultureInfo.InvariantCulture);

    private static void AssertKept<TOld, TNew>(string text)
        where TOld : INumber<TOld>
        where TNew : INumber<TNew> => Assert.That(
            Images.Reread<TOld, TNew>(Parse<TOld>(text)).ToString(null, CultureInfo.InvariantCulture),
            Is.EqualTo(text));

    private static void AssertRefused<TOld, TNew>(string text)
        where TOld : INumber<TOld> =>
        Assert.Throws<SerializationException>(() => Images.Reread<TOld, TNew>(Parse<TOld>(text)));

    private sealed record Tea(string Name);

    private static class Later
    {
        public sealed record Tea(string Name)
        {
            public Decimal64 Price { get; init; }

            public Decimal64 Fee { get; init; } = Decimal64.One;
        }
    }
}
