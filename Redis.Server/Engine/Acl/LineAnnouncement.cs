using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>The log entry in which a member reports the users of its files (<see cref="MemberLines"/>).</summary>
/// <param name="Node">The member's id.</param>
/// <param name="ClusterId">The member's cluster. A snapshot that was imported has the records of another.</param>
/// <param name="ReadAt">
/// The member's last log index when it read its files. Later changes of users are newer than any edit of these.
/// </param>
/// <param name="Lines">All lines, by the names of their users.</param>
internal sealed record LineAnnouncement(
    int Node, string ClusterId, long ReadAt, IReadOnlyDictionary<string, UserLine> Lines)
{
    /// <summary>The <see cref="ReadAt"/> of lines that CONFIG REWRITE has written, which are no edit.</summary>
    public const long Rewritten = -1;

    /// <summary>Whether the member's acl-pubsub-default is allchannels.</summary>
    public bool HasAllChannels { get; init; }

    /// <summary>Whether the member logs in to other nodes with requirepass.</summary>
    public bool LogsInWithRequirePass { get; init; }

    /// <summary>Whether the member has just joined, so that its files are no change.</summary>
    public bool HasJoined { get; init; }

    /// <summary>The hash that CONFIG SET has given requirepass, empty if it has removed it, or else null.</summary>
    public string? SetPassword { get; init; }

    /// <summary>The log index of the last decision on the default user's passwords that CONFIG SET knew of.</summary>
    public long SetAt { get; init; }

    public UserLine LineOf(string name) => Lines.GetValueOrDefault(name, UserLine.None);

    /// <summary>Stands for a password's hash in the records, so that a backup has none that was replaced.</summary>
    public static string Digest(string clusterId, string user, string hash) =>
        AclPassword.Hash(AclText.Bytes($"{clusterId} {user} {hash}"))[..32];

    /// <summary>The part of an entry that follows its kind.</summary>
    public byte[] Encode(int groupVersion)
    {
        ByteBuilder bytes = new ByteBuilder().Put(Node).PutWord(AclText.Bytes(ClusterId)).Put(ReadAt)
            .PutFlag(HasAllChannels).PutFlag(LogsInWithRequirePass).Put(Lines.Count);
        foreach ((string name, UserLine line) in Lines.OrderBy(pair => pair.Key, StringComparer.Ordinal))
        {
            bytes.PutWord(AclText.Bytes(name));
            foreach (LinePart part in UserLine.Parts)
                bytes.PutWord(AclText.Bytes(line[part]));
        }

        if (groupVersion >= GroupVersion.StoredUsers)
            bytes.PutFlag(HasJoined).PutWord(AclText.Bytes(SetPassword ?? UserLine.Withheld)).Put(SetAt);

        return bytes.ToArray();
    }

    public static LineAnnouncement Decode(ReadOnlySpan<byte> encoded)
    {
        ByteReader reader = new(encoded, 0);
        Dictionary<string, UserLine> lines = [];
        LineAnnouncement announcement = new(reader.Int(), Text(ref reader), reader.Long(), lines)
        {
            HasAllChannels = reader.Byte() != 0,
            LogsInWithRequirePass = reader.Byte() != 0,
        };
        for (int left = reader.Int(); left > 0; left--)
        {
            string name = Text(ref reader);
            lines[name] = new UserLine(Text(ref reader), Text(ref reader), Text(ref reader), Text(ref reader));
        }

        if (reader.IsAtEnd)
            return announcement;

        return announcement with
        {
            HasJoined = reader.Byte() != 0,
            SetPassword = Text(ref reader) is not UserLine.Withheld and var hash ? hash : null,
            SetAt = reader.Long(),
        };

        static string Text(ref ByteReader reader) => AclText.Decode(reader.Word());
    }
}
