using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>The users as this node's configuration states them, in the form that it announces to its group.</summary>
internal sealed class FileLines
{
    private volatile bool _isStartAnnounced;
    private volatile string[] _awaitedUsers = [];

    public IReadOnlyDictionary<string, UserLine> AtStart { get; private set; } = new Dictionary<string, UserLine>();

    /// <summary>The lines after the last CONFIG REWRITE. Each rewrite replaces the object.</summary>
    public IReadOnlyDictionary<string, UserLine> Present { get; private set; } = new Dictionary<string, UserLine>();

    /// <summary>The acl-pubsub-default with which the lines were read.</summary>
    public bool HasAllChannels { get; private set; }

    /// <summary>See <see cref="LineAnnouncement.SetPassword"/> and <see cref="LineAnnouncement.SetAt"/>.</summary>
    public (string? Hash, long At) SetPassword { get; set; }

    /// <summary>Whether the group has applied any edit that this node has found at its start. Thread-safe.</summary>
    public bool IsStartAnnounced { get => _isStartAnnounced; set => _isStartAnnounced = value; }

    /// <summary>The users whose edits at this node wait for the other members. Thread-safe.</summary>
    public string[] AwaitedUsers { get => _awaitedUsers; set => _awaitedUsers = value; }

    public void OnLoaded(AclRules parser, SecuritySection section)
    {
        AtStart = Parse(parser, section.Users, section.RequirePass);
        Present = AtStart;
        HasAllChannels = section.NewUsersSeeAllChannels;
    }

    /// <summary>Whether an announcement says no more than an empty configuration does.</summary>
    public static bool IsEmpty(AclRules parser, LineAnnouncement file) =>
        file.SetPassword is null or "" && file.Lines.SequenceEqual(Parse(parser, directives: [], requirePass: ""));

    /// <summary>Takes over what a rewrite has written. Edits of other lines count only from the next start.</summary>
    public void OnRewritten(AclRules parser, ServerOptions options, bool hasWrittenUsers)
    {
        if (options.Configured?.TryRead() is not { } next)
            return;

        IEnumerable<Directive> kept = options.Security.Users.Where(line => !IsWritten(line));
        Present = Parse(parser, kept.Concat(next.Security.Users.Where(IsWritten)), next.Security.RequirePass);

        bool IsWritten(Directive line) => hasWrittenUsers && line.Source == options.ConfigFile;
    }

    private static Dictionary<string, UserLine> Parse(
        AclRules parser, IEnumerable<Directive> directives, string requirePass)
    {
        Dictionary<string, UserLine> lines = new()
        {
            [UserDirectory.DefaultName] = UserLine.TryCreate(parser, UserDirectory.DefaultRules)!,
        };
        foreach (Directive directive in directives)
        {
            string[] words = [.. directive.Arguments.Select(AclText.FromOption)];
            if (UserLine.TryCreate(parser, words[1..]) is { } line)
                lines[words[0]] = line;
        }

        string hash = requirePass.Length > 0 ? AclPassword.Hash(ByteText.Encode(requirePass)) : UserLine.Absent;
        lines[UserDirectory.DefaultName] = lines[UserDirectory.DefaultName] with { RequirePass = hash };
        return lines;
    }
}
