using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Acl;

/// <summary>The history of one part of one user's line at one member.</summary>
/// <param name="Now">The value that the member has last announced.</param>
/// <param name="Before">Its value when that part of the user last changed, or the file was rewritten.</param>
/// <param name="Authored">The last settled value that came from an operator, and not from CONFIG REWRITE.</param>
internal readonly record struct LineHistory(string Now, string Before, string Authored)
{
    public bool IsEdited => Now != Before;

    public static LineHistory Unchanged(string value) => new(value, value, value);
}

/// <summary>
/// Records what each member's files say about the users, and whether that has changed since the user itself did.
/// <see cref="UserRules"/> draws the conclusions. Passwords are kept only as digests of their hashes, so a backup has
/// none that was replaced. Replicated from <see cref="GroupVersion.EditedUsers"/> on; apply thread only.
/// </summary>
internal sealed class MemberLines
{
    private const string Field = "raft-users-lines";
    private const byte Format = 1;

    // By node id, and then by user and part. A part that has always been absent is left out.
    private readonly SortedDictionary<int, Dictionary<(string User, LinePart Part), LineHistory>> _members = [];

    // The log index of the last change of each part of each replicated user.
    private readonly Dictionary<(string User, LinePart Part), long> _changedAt = [];

    private string _clusterId = "";

    /// <summary>Each change of the records replaces this object, so that an observer can skip its work.</summary>
    public object Generation { get; private set; } = new();

    /// <summary>The parts that some member has changed since the user last changed, in a fixed order.</summary>
    public IEnumerable<(string User, LinePart Part)> Changed => Sorted(_members.Values
        .SelectMany(parts => parts.Where(one => one.Value.Now != one.Value.Before).Select(one => one.Key)).Distinct());

    /// <summary>The users that some member's files define, or have defined.</summary>
    public IEnumerable<string> Users => _members.Values.SelectMany(parts => parts.Keys).Select(key => key.User);

    public bool HasRecordOf(int node) => _members.ContainsKey(node);

    /// <summary>The log index of the last change of that part of the stored user, or 0.</summary>
    public long ChangedAt(string user, LinePart part) => _changedAt.GetValueOrDefault((user, part));

    public LineHistory Get(int node, string user, LinePart part) =>
        HistoryIn(_members.GetValueOrDefault(node) ?? [], (user, part));

    public void Put(int node, string user, LinePart part, LineHistory history)
    {
        _members.TryAdd(node, []);
        Store(_members[node], (user, part), history);
        Generation = new object();
    }

    /// <summary>Drops the records if they have come with another cluster's snapshot.</summary>
    public void BelongTo(string clusterId)
    {
        if (clusterId != _clusterId)
            Clear();

        _clusterId = clusterId;
    }

    /// <summary>Null if the member has announced nothing yet, or has withheld this line.</summary>
    public LineHistory? Find(int node, string user, LinePart part) =>
        _members.TryGetValue(node, out Dictionary<(string, LinePart), LineHistory>? parts)
        && HistoryIn(parts, (user, part)) is { Now: not UserLine.Withheld } history ? history : null;

    /// <summary>Whether <see cref="Record"/>, which serves group version 14, would change nothing.</summary>
    public bool Includes(LineAnnouncement announcement) => announcement.ClusterId == _clusterId
        && _members.TryGetValue(announcement.Node, out Dictionary<(string, LinePart), LineHistory>? parts)
        && KeysOf(announcement, parts).All(key => HistoryIn(parts, key).Now == ValueOf(announcement, key));

    public void Record(LineAnnouncement announcement)
    {
        BelongTo(announcement.ClusterId);
        bool isFirst = _members.TryAdd(announcement.Node, []);
        Dictionary<(string, LinePart), LineHistory> parts = _members[announcement.Node];
        foreach ((string, LinePart) key in KeysOf(announcement, parts))
        {
            LineHistory history = HistoryIn(parts, key);
            string value = ValueOf(announcement, key);
            if (isFirst || history.Now == UserLine.Withheld || value == UserLine.Withheld)
                Store(parts, key, LineHistory.Unchanged(value));
            else if (value != history.Now && announcement.ReadAt < _changedAt.GetValueOrDefault(key))
                Store(parts, key, history with { Now = value, Before = value });
            else
                Store(parts, key, history with { Now = value });
        }

        Generation = new object();
    }

    /// <summary>Ends an edit on which all members agree, so that it takes effect at most once.</summary>
    public void Settle(string user, LinePart part) => Update((user, part),
        static history => history.Now == history.Before ? history : LineHistory.Unchanged(history.Now));

    /// <summary>Makes this change of a user newer than the edits that the members have read so far.</summary>
    public void OnUserChanged(string user, LinePart part, long index)
    {
        _changedAt[(user, part)] = index;
        Update((user, part), static history => history with { Before = history.Now });
    }

    public void ForgetChange(string user, LinePart part) => _changedAt.Remove((user, part));

    public void OnUserForgotten(string user)
    {
        foreach (LinePart part in Enum.GetValues<LinePart>())
            ForgetChange(user, part);
    }

    public void ForgetFormerMembers(int[] members)
    {
        foreach (int node in _members.Keys.Except(members).ToArray())
        {
            _members.Remove(node);
            Generation = new object();
        }
    }

    public void Clear()
    {
        _members.Clear();
        _changedAt.Clear();
        _clusterId = "";
        Generation = new object();
    }

    public void Save(RdbExtras extras)
    {
        if (_members.Count == 0 && _changedAt.Count == 0)
            return;

        ByteBuilder bytes = new ByteBuilder().Put(Format).PutWord(AclText.Bytes(_clusterId)).Put(_changedAt.Count);
        foreach ((string, LinePart) key in Sorted(_changedAt.Keys))
            PutKey(key).Put(_changedAt[key]);

        bytes.Put(_members.Count);
        foreach ((int node, Dictionary<(string, LinePart), LineHistory> parts) in _members)
        {
            bytes.Put(node).Put(parts.Count);
            foreach ((string, LinePart) key in Sorted(parts.Keys))
            {
                (string now, string before, string authored) = parts[key];
                PutKey(key).PutWord(AclText.Bytes(now)).PutWord(AclText.Bytes(before)).PutWord(AclText.Bytes(authored));
            }
        }

        extras.Add(Field, bytes.ToArray());

        ByteBuilder PutKey((string User, LinePart Part) key) =>
            bytes.PutWord(AclText.Bytes(key.User)).Put((byte)key.Part);
    }

    public void Restore(RdbExtras extras)
    {
        Clear();
        if (extras.Find(Field) is not { } saved)
            return;
        if (saved is not [Format, ..])
            throw new FormatException($"{Field} has an unknown format");

        ByteReader reader = new(saved, 1);
        _clusterId = Text(ref reader);
        for (int left = reader.Int(); left > 0; left--)
            _changedAt[Key(ref reader)] = reader.Long();

        for (int members = reader.Int(); members > 0; members--)
        {
            Dictionary<(string, LinePart), LineHistory> parts = [];
            _members[reader.Int()] = parts;
            for (int left = reader.Int(); left > 0; left--)
                parts[Key(ref reader)] = new LineHistory(Text(ref reader), Text(ref reader), Text(ref reader));
        }

        static string Text(ref ByteReader reader) => AclText.Decode(reader.Word());

        static (string, LinePart) Key(ref ByteReader reader) => (Text(ref reader), (LinePart)reader.Byte());
    }

    private static IEnumerable<(string User, LinePart Part)> Sorted(IEnumerable<(string User, LinePart Part)> keys) =>
        keys.OrderBy(key => key.User, StringComparer.Ordinal).ThenBy(key => key.Part);

    private static (string, LinePart)[] KeysOf(
        LineAnnouncement announcement, Dictionary<(string, LinePart), LineHistory> parts) =>
        [.. parts.Keys.Union(from user in announcement.Lines.Keys from part in UserLine.Parts select (user, part))];

    public static string ValueOf(LineAnnouncement announcement, (string User, LinePart Part) key)
    {
        string value = announcement.LineOf(key.User)[key.Part];
        bool isSecret = key.Part is LinePart.Passwords or LinePart.RequirePass
            && value is not (UserLine.Absent or UserLine.Withheld);
        return isSecret ? AclPassword.Hash(AclText.Bytes(announcement.ClusterId + value)) : value;
    }

    private static LineHistory HistoryIn(Dictionary<(string, LinePart), LineHistory> parts, (string, LinePart) key) =>
        parts.GetValueOrDefault(key, LineHistory.Unchanged(UserLine.Absent));

    private static void Store(
        Dictionary<(string, LinePart), LineHistory> parts, (string, LinePart) key, LineHistory history)
    {
        if (history == LineHistory.Unchanged(UserLine.Absent))
            parts.Remove(key);
        else
            parts[key] = history;
    }

    private void Update((string, LinePart) key, Func<LineHistory, LineHistory> change)
    {
        foreach (Dictionary<(string, LinePart), LineHistory> parts in _members.Values)
            Store(parts, key, change(HistoryIn(parts, key)));

        Generation = new object();
    }
}
