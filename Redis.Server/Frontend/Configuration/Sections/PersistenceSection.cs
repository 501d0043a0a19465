using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Redis's options for keeping data. Every write is in the Raft log, so they only concern the files that a Redis reads.
/// Their defaults describe the log in Redis's terms, for programs that check whether their data is durable.
/// </summary>
internal sealed class PersistenceSection(OptionTable table)
{
    private readonly WordsOption _save = table.BeginSection(OptionSection.Data).Add(new WordsOption(
        "save", [], ' ', "seconds changes ...", OptionFlags.Cumulative,
        "With raft.standalone yes and no other member: also take a snapshot after this time and this many writes.",
        CheckSavePoints));

    /// <summary>A snapshot is due once any of these has both its time and its number of changes.</summary>
    public IEnumerable<(long Seconds, long Changes)> SavePoints => _save.Value.Chunk(2).Select(static pair =>
        (long.Parse(pair[0], CultureInfo.InvariantCulture), long.Parse(pair[1], CultureInfo.InvariantCulture)));

    private readonly YesNoOption _appendOnly = table.Add(new YesNoOption(
        "appendonly", true, OptionFlags.None,
        "Only concerns the files that are taken from Redis or left for it: the Raft log is always on."));

    /// <summary>Whether a Redis with this configuration loads an append-only file, and ignores its RDB file.</summary>
    public bool IsAppendOnlyConfigured => _appendOnly is { IsConfigured: true, Value: true };

    private readonly ChoiceOption _appendFsync = table.Add(new ChoiceOption(
        "appendfsync", "always", ["everysec", "always", "no"], OptionFlags.None,
        "No effect: raft.log-fsync decides. With raft.log-fsync no, the default is no."));

    /// <summary>The names of those of these options that were given at startup, and have no effect.</summary>
    public IReadOnlyList<string> FindUnneeded(bool replacesOneRedis)
    {
        Option[] unneeded = replacesOneRedis ? [_appendFsync] : [_appendOnly, _appendFsync, _save];
        return [.. unneeded.Where(one => one.IsConfigured).Select(one => one.Name)];
    }

    /// <summary>Keeps the default of appendfsync true to raft.log-fsync.</summary>
    public void SetDefaultFsync(bool syncs) => _appendFsync.SetDefault(syncs ? "always" : "no");

    private static bool IsAtLeast(string word, int minimum) =>
        long.TryParse(word, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long number)
        && number >= minimum;

    private static string? CheckSavePoints(IReadOnlyList<string> words)
    {
        // Each pair of words is a number of seconds and a number of changes.
        bool wellFormed = words.Count % 2 == 0
            && words.Chunk(2).All(pair => IsAtLeast(pair[0], 1) && IsAtLeast(pair[1], 0));
        return wellFormed ? null : "Invalid save parameters";
    }
}
