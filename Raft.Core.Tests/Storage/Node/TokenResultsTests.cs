using FsCheck;
using FsCheck.Fluent;
using NUnit.Framework;
using Raft.Storage.Node;

namespace Raft.Core.Tests.Storage.Node;

/// <summary>The results of tokens, beside a list of them. A node may install any snapshot over any state.</summary>
internal sealed class TokenResultsTests
{
    private const long Minute = 60_000, Retention = 10 * Minute;
    private const int Tokens = 4;

    internal enum Verb
    {
        Apply,
        Wait,
        TakeSnapshot,
        InstallSnapshot,
    }

    [FsCheck.NUnit.Property]
    public Property ResultsAndSnapshots_DependOnlyOnTheEntries()
    {
        Gen<(Verb, int)> step =
            from verb in Gen.Elements(Verb.Apply, Verb.Apply, Verb.Wait, Verb.TakeSnapshot, Verb.InstallSnapshot)
            from number in Gen.Choose(0, 10)
            select (verb, number);
        return Prop.ForAll(step.ToArbitrary().Array(), Run);
    }

    [Test]
    public void WithoutAFormat_NoResultIsStored_ButARestoredTokenIsARetry()
    {
        TokenResults<long> results = new(format: null);
        Assert.Throws<InvalidOperationException>(() => results.Encode(7));
        results.Add(Guid.Empty, 0, new([7]));
        Assert.That(results.Decode(results.Find(Guid.Empty, 0)!.Value), Is.Zero);
    }

    private static void Run((Verb Verb, int Number)[] steps)
    {
        TokenResults<long> results = new(new TestCounters());
        List<Stored> model = [];
        List<(byte[]? Bytes, Stored[] Model)> snapshots = [(null, [])];
        long now = 0, applied = 0;
        foreach ((Verb verb, int number) in steps)
        {
            switch (verb)
            {
                case Verb.Apply:
                    Apply(new Guid(number % Tokens, 0, 0, new byte[8]));
                    break;
                case Verb.Wait:
                    now += number * Minute;
                    break;
                case Verb.TakeSnapshot:
                    snapshots.Add((Save(results), [.. model]));
                    break;
                default:
                    (byte[]? bytes, Stored[] saved) = snapshots[number % snapshots.Count];
                    results.Restore(bytes is null ? null : new MemoryStream(bytes), hasFingerprints: true);
                    model = [.. saved];
                    break;
            }

            TokenResults<long> fresh = new(new TestCounters());
            model.ForEach(stored => fresh.Add(stored.Token, stored.Time, OutcomeOf(fresh, stored.Result)));
            Assert.That(results.HasResults, Is.EqualTo(model.Count > 0));
            Assert.That(Convert.ToHexString(Save(results)), Is.EqualTo(Convert.ToHexString(Save(fresh))));
        }

        void Apply(Guid token)
        {
            model.RemoveAll(stored => stored.Time + Retention <= now);
            long? found = results.Find(token, now) is { } first ? results.Decode(first) : null;
            Assert.That(found, Is.EqualTo(model.Find(stored => stored.Token == token)?.Result));
            if (found is null)
            {
                results.Add(token, now, OutcomeOf(results, ++applied));
                model.Add(new Stored(token, now, applied));
            }
        }
    }

    private static TokenOutcome OutcomeOf(TokenResults<long> results, long result) =>
        results.Encode(result) with { Command = new(result, result % 2 == 0 ? [7, result] : null) };

    private static byte[] Save(TokenResults<long> results)
    {
        using MemoryStream snapshot = new();
        results.Capture()(snapshot);
        return snapshot.ToArray();
    }

    private sealed record Stored(Guid Token, long Time, long Result);
}
