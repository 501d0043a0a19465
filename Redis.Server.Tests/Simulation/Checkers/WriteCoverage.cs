using Redis.Server.Engine.Store;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// The commands, and the options in their documentation, that have not succeeded yet. A request succeeds if it gets no
/// error, and either changes a key or gets a reply other than null, 0 or an empty one.
/// </summary>
internal sealed class WriteCoverage(IEnumerable<string> commands)
{
    private readonly SortedSet<string> _missing = new(
        commands.SelectMany(name => DocumentedCommands.OptionsOf(name).Select(one => $"{name} {one}").Append(name)),
        StringComparer.Ordinal);

    /// <summary>Each is a command's name, or that and an option.</summary>
    public IEnumerable<string> Missing => _missing;

    public string[] MissingOf(IEnumerable<string> names) =>
        [.. _missing.Where(one => names.Contains(one.Split(' ')[0]))];

    public void Run(GeneratedLog log, Request request, LogStepKind kind, int number)
    {
        Databases databases = log.Engine.Context.Databases;
        long changes = databases.ChangedKeys;
        bool hasSucceeded = false;
        log.Run(new LogStep(kind, number, request), onApplied: () =>
        {
            hasSucceeded = Reply.TryRead(log.Engine.LastReply, out _) is { Kind: not '-' } reply
                && (databases.ChangedKeys != changes || reply is { IsNull: false, Raw: not [_, (byte)'0', _, _] });
            changes = databases.ChangedKeys;
        });
        if (!hasSucceeded || kind != LogStepKind.Plain)
            return;

        string[] words = [.. request.Args.Select(Request.Quote)];
        string name = log.Engine.Context.Table.Find(request.Args[0])!.Subcommands.Count > 0
            ? $"{request.Name}|{words[1].ToLowerInvariant()}" : request.Name;
        _missing.ExceptWith(words.Select(word => $"{name} {word}").Append(name));
    }
}
