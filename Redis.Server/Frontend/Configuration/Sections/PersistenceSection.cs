using System.Globalization;

namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Redis's options for keeping data. They change nothing, because every write is in the Raft log.
/// Their defaults describe that in Redis's terms, for programs that check whether their data is durable.
/// </summary>
internal sealed class PersistenceSection(OptionTable table)
{
    private readonly WordsOption _save = table.BeginSection(OptionSection.Data).Add(new WordsOption(
        "save", [], ' ', "seconds changes ...", OptionFlags.Cumulative,
        "No effect: every write is in the Raft log, and snapshots are taken as it grows.", CheckSavePoints));

    private readonly YesNoOption _appendOnly = table.Add(new YesNoOption(
        "appendonly", true, OptionFlags.None,
        "Only chooses the file to import from Redis: the Raft log is always on."));

    private readonly ChoiceOption _appendFsync = table.Add(new ChoiceOption(
        "appendfsync", "always", ["everysec", "always", "no"], OptionFlags.None,
        "No effect: raft.log-fsync decides. With raft.log-fsync no, the default is no."));

    /// <summary>The names of those of these options that were given at startup.</summary>
    public IReadOnlyList<string> Configured =>
        [.. ((Option[])[_appendOnly, _appendFsync, _save]).Where(one => one.IsConfigured).Select(one => one.Name)];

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
