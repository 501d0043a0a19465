namespace Redis.Server.Engine;

/// <summary>
/// Forwards changes to several observers. Observers subscribe only while needed, to keep writes cheap.
/// </summary>
internal sealed class KeyspaceObservers(IReadOnlyList<IKeyspaceObserver> observers) : IKeyspaceObserver
{
    /// <summary>The subscribed observers.</summary>
    public IReadOnlyList<IKeyspaceObserver> Listening => observers;

    public void Modified(ReadOnlySpan<byte> key)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.Modified(key);
    }

    public void Flushed()
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.Flushed();
    }

    public void Event(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.Event(database, kind, name, key);
    }

    public void FieldChanged(ReadOnlySpan<byte> field)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.FieldChanged(field);
    }

    public void FieldExpires(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.FieldExpires(database, key, field);
    }
}
