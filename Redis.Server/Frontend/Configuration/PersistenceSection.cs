using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Redis's options for keeping data. They change nothing, because every write is in the Raft log and no key is evicted.
/// Their defaults describe that in Redis's terms, for programs that check whether their data is durable.
/// </summary>
internal sealed class PersistenceSection(OptionTable table)
{
    private const string NoEviction = "noeviction";

    private static readonly string[] Policies =
        ["volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl", "volatile-lrm", "allkeys-lru",
            "allkeys-lfu", "allkeys-random", "allkeys-lrm", NoEviction];

    private readonly ChoiceOption _policy = table.BeginSection(OptionSection.Data).Add(new ChoiceOption(
        "maxmemory-policy", NoEviction, Policies, OptionFlags.Group,
        "Nothing is evicted, so a policy other than noeviction is accepted only while maxmemory is not set."));

    private readonly WordsOption _save = table.Add(new WordsOption(
        "save", [], ' ', "seconds changes ...", OptionFlags.Cumulative,
        "No effect: every write is in the Raft log, whose size decides when a snapshot is due.", CheckSavePoints));

    private readonly YesNoOption _appendOnly = table.Add(new YesNoOption(
        "appendonly", true, OptionFlags.None, "No effect: the Raft log is the append-only file, and is always on."));

    private readonly ChoiceOption _appendFsync = table.Add(new ChoiceOption(
        "appendfsync", "always", ["everysec", "always", "no"], OptionFlags.None,
        "No effect: raft.log-fsync decides. With raft.log-fsync no, the default is no."));

    /// <summary>The names of those of these options that were given at startup.</summary>
    public IReadOnlyList<string> Configured =>
        [.. ((Option[])[_appendOnly, _appendFsync, _save, _policy]).Where(one => one.IsConfigured)
            .Select(one => one.Name)];

    /// <summary>Whether Redis would evict keys at maxmemory.</summary>
    public bool AsksForEviction => _policy.Value != NoEviction;

    /// <summary>Keeps the default of appendfsync true to raft.log-fsync.</summary>
    public void SetDefaultFsync(bool syncs) => _appendFsync.SetDefault(syncs ? "always" : "no");

    private static string? CheckSavePoints(IReadOnlyList<string> words)
    {
        // The seconds (even positions) must be at least 1, and the change counts (odd positions) at least 0.
        bool wellFormed = words.Count % 2 == 0 && words.Select((w, i) => (w, i)).All(p =>
            long.TryParse(p.w, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number)
                && number >= (p.i % 2 == 0 ? 1 : 0));
        return wellFormed ? null : "Invalid save parameters";
    }
}
