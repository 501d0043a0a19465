using NUnit.Framework;
using Redis.Server.Engine.Formats;
using Redis.Server.Replica;
using static Redis.Server.Replica.MemberOrigin;
using static Redis.Server.Replica.StartAnnouncement;
using OptionValues = System.Collections.Immutable.ImmutableSortedDictionary<string, string>;

namespace Redis.Server.Tests.Cluster;

/// <summary>Values are written as words: "t1" is a timeout of 1, and "d8" is 8 databases. Null is no record.</summary>
internal sealed class OptionAnnouncementTests
{
    private const int Edits = GroupVersion.OptionChanges;
    private const int Stable = GroupVersion.StableOptions;

    // The origin, the start, the version; started and saved; the recorded initial and own configuration; the result.
    [TestCase(Founded, Pending, Stable, "", "", null, null, "[] initial")]
    [TestCase(Founded, Pending, Stable, "t1", "t1", null, null, "[t1] initial due")]
    [TestCase(Founded, Pending, Stable, "t1", "t1", "t2", "t1", "[t1] initial due-as-leader")]
    [TestCase(Founded, Committed, Stable, "t1", "t1", "t2", "t1", "[t1]")]
    [TestCase(Joined, Pending, Stable, "", "", null, null, "[] initial")]
    [TestCase(Joined, Pending, Stable, "t1", "t1", null, null, "[t1] awaits-defaults due")]
    [TestCase(Joined, Pending, Edits, "t1", "t1", null, null, "[t1] initial due")]
    [TestCase(Joined, Pending, Stable, "", "", "t2", null, "[] due")]
    [TestCase(Joined, Committed, Stable, "t1", "t1", "t2", "t1", "[t1]")]
    [TestCase(Restarted, Pending, Stable, "t1", "t1", "t2", "t1", "[t1] restart")]
    [TestCase(Restarted, Pending, Stable, "t3", "t3", "t2", "t1", "[t3] restart due")]
    [TestCase(Restarted, Pending, Stable, "", "", "t2", "t1", "[] restart due")]
    [TestCase(Restarted, Pending, Stable, "t1", "t3", "t1", "t1", "[t1] restart due")]
    [TestCase(Restarted, Committed, Stable, "t1", "t3", "t1", "t1", "[t3] due")]
    [TestCase(Restarted, Pending, Edits, "d8 t1", "d8 t1", "t1", "t1", "[t1] restart")]
    [TestCase(Restarted, Committed, Edits, "d8 t1", "d8 t1", "t1", "t1", "[t1]")]
    [TestCase(Restarted, PendingWithoutDatabases, Stable, "d8 t1", "d8 t1", "t1", "t1", "[t1] restart due")]
    [TestCase(Restarted, Committed, Stable, "d8 t1", "d8 t1", "t1", "t1", "[d8 t1] due")]
    [TestCase(Restarted, Pending, Stable, "d8 t1", "d8 t1", "t1", "t1", "[d8 t1] restart due")]
    [TestCase(Restarted, Pending, Stable, "d8 t1", "d8 t1", "t1", "d8 t1", "[d8 t1] restart")]
    public void TheNextAnnouncement(MemberOrigin origin, StartAnnouncement start, int version, string started,
        string saved, string? initial, string? recorded, string expected)
    {
        OwnOptions own = new(Parse(started)!, Parse(saved)!, GroupOptionState.NoValues, start, VersionAtJoin: version);
        RecordedOptions group = new(HasState: initial is not null, Parse(initial), Parse(recorded));

        Assert.That(Describe(new OptionAnnouncement(own, origin, group, version)), Is.EqualTo(expected));
        Assert.That(
            new OptionAnnouncement(own with { Uncommitted = Parse("t9")! }, origin, group, version).IsDueAsFollower,
            "a value of CONFIG SET is always due");
    }

    [TestCase(4, Edits, 16)]
    [TestCase(32, Edits, 32)]
    [TestCase(4, Stable, 16)]
    [TestCase(32, Stable, 16)]
    public void ALeadersOwnDatabases_CountOnlyDuringAnUpgrade_AndOnlyIfTheyAreMore(int own, int version, int chosen) =>
        Assert.That(GroupDatabases.Choose(own, present: 16, version), Is.EqualTo(chosen));

    private static OptionValues? Parse(string? words) => words is null ? null : GroupOptionState.NoValues.AddRange(
        words.Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .Select(word => KeyValuePair.Create(word[0] == 'd' ? GroupDatabases.Name : "timeout", word[1..])));

    private static string Describe(OptionAnnouncement next) =>
        $"[{string.Join(' ', next.Configuration.Select(pair => $"{pair.Key[0]}{pair.Value}"))}]"
        + (next.IsRestart ? " restart" : "") + (next.SetsInitialAsLeader ? " initial" : "")
        + (next.AwaitsDefaults ? " awaits-defaults" : "")
        + (next.IsDueAsFollower ? " due" : next.IsDueAsLeader ? " due-as-leader" : "");
}
