namespace Redis.Server.Engine.Formats;

/// <summary>The term and index of a log entry. Positions are ordered as their entries are in the log.</summary>
internal readonly record struct EntryPosition(long Term, long Index) : IComparable<EntryPosition>
{
    public int CompareTo(EntryPosition other) =>
        Term != other.Term ? Term.CompareTo(other.Term) : Index.CompareTo(other.Index);

    public override string ToString() => $"{Term}:{Index}";
}
