namespace Redis.Server.Engine.Acl;

/// <summary>What one member's files say about one user, and which parts of that the member has changed.</summary>
/// <param name="parts">One history for each <see cref="LinePart"/>.</param>
internal sealed class Ballot(LineHistory[] parts)
{
    public bool HasLine => this[LinePart.Switch].Now != UserLine.Absent;

    public bool LacksPassword => this[LinePart.Digests].Now == UserLine.NoPass;

    /// <summary>The <see cref="LineAnnouncement.Digest"/> of each of its passwords.</summary>
    public string[] Digests => this[LinePart.Digests].Now.Split(' ')[1..];

    /// <summary>Whether the passwords have changed in the files themselves, and not only by CONFIG SET.</summary>
    public bool HasEditedPasswords => this[LinePart.Passwords].IsEdited || this[LinePart.RequirePass].IsEdited;

    public bool HasRemovedLine => !HasLine
        && this[LinePart.Switch].IsEdited && this[LinePart.Passwords].IsEdited && this[LinePart.Permissions].IsEdited;

    /// <summary>
    /// Whether the passwords are as they were before CONFIG REWRITE. A deploy that overwrites the files does that, so
    /// it must not undo the command that the rewrite has saved.
    /// </summary>
    public bool PredatesRewrite => IsAsAuthored(LinePart.Passwords) && IsAsAuthored(LinePart.RequirePass);

    public LineHistory this[LinePart part] => parts[(int)part];

    public bool IsLike(Ballot other) => Enum.GetValues<LinePart>().All(part => this[part] == other[part]);

    private bool IsAsAuthored(LinePart part) => !this[part].IsEdited || this[part].Now == this[part].Authored;
}
