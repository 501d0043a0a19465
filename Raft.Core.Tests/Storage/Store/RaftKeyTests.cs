using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Storage;

namespace Raft.Core.Tests.Storage.Store;

internal sealed class RaftKeyTests
{
    [Test]
    public void Numbers_SortByTheirValues_WhateverTheirTypes()
    {
        object[] ascending =
        [
            double.MinValue, decimal.MinValue, long.MinValue, -101, -100L, -99.5, -10, -1.25m, -1.2, -1, -0.05, -1e-300,
            0, double.Epsilon, 0.001m, 0.5f, DayOfWeek.Monday, 1.05, (byte)2, 9, 10L, 10.01m, 11u, 100, ulong.MaxValue,
            Int128.MaxValue, double.MaxValue,
        ];

        AssertAscending(ascending);
        Assert.That(new object[] { 50, 50L, 50.00m, 5e1, 50f }.Select(Of).Distinct(), Has.Exactly(1).Items);
        Assert.That(Of(-0.0), Is.EqualTo(Of(0)));
    }

    [Test]
    public void Times_SortByTheirMoments()
    {
        DateTimeOffset noon = new(2027, 1, 10, 12, 0, 0, TimeSpan.Zero);

        AssertAscending([
            null, DateTime.MinValue, new DateOnly(2027, 1, 10), noon.ToOffset(TimeSpan.FromHours(9)).AddTicks(-1), noon,
            noon.UtcDateTime.AddTicks(1), new DateOnly(2027, 1, 11), DateTimeOffset.MaxValue]);
        Assert.That(Of(noon.LocalDateTime), Is.EqualTo(Of(noon)));
        AssertAscending([TimeSpan.FromDays(-1), TimeSpan.Zero, TimeSpan.FromHours(9), TimeSpan.FromDays(10)]);
    }

    [Test]
    public void AnyTwoKeys_SortAsTheirParts_AndOnlyEqualPartsArePrefixes()
    {
        Gen<string?> texts = Gen.Elements("\0", " ", "!", "$", "%", "0", "a", "é").ListOf(2)
            .SelectMany(letters => Gen.Elements<string?>(null, "", letters[0], string.Concat(letters)));
        Arbitrary<(string?, decimal)> parts = texts.Zip(ArbMap.Default.GeneratorFor<decimal>()).ToArbitrary();

        Prop.ForAll(parts, parts, (one, other) =>
        {
            int order = string.CompareOrdinal(one.Item1, other.Item1) is not 0 and int byText
                ? byText : one.Item2.CompareTo(other.Item2);
            string key = RaftKey.Of(one.Item1, one.Item2);
            return Math.Sign(string.CompareOrdinal(key, RaftKey.Of(other.Item1, other.Item2))) == Math.Sign(order)
                && key.StartsWith(Of(other.Item1), StringComparison.Ordinal) == (one.Item1 == other.Item1);
        }).Check(Config.QuickThrowOnFailure.WithMaxTest(2000).WithReplay(1, 1).WithQuietOnSuccess(true));
    }

    [Test]
    public void TheFormat_IsFrozen() => Assert.That(
        RaftKey.Of("Ann Lee", "", null, 42, -1.5, true, DateTime.UnixEpoch, Guid.Empty),
        Is.EqualTo("Ann$20Lee!$!!P50242!N49884~!1!1970-01-01T00:00:00.0000000Z!00000000-0000-0000-0000-000000000000!"));

    [Test]
    public void APartWithoutAnOrder_IsRefused()
    {
        Assert.That(() => Of(new Version(1, 0)), Throws.ArgumentException.With.Message.Contains("Version"));
        Assert.That(() => Of(double.NaN), Throws.ArgumentException.With.Message.Contains("finite"));
        Assert.That(() => Of(double.NegativeInfinity), Throws.ArgumentException.With.Message.Contains("finite"));
    }

    private static string Of(object? part) => RaftKey.Of([part]);

    private static void AssertAscending(object?[] parts) =>
        Assert.That(parts.Select(Of), Is.Unique.And.Ordered.Using((IComparer<string>)StringComparer.Ordinal));
}
