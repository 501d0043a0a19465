using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Store;

/// <summary>
/// Forwards changes to several observers. Observers subscribe only while needed, to keep writes cheap.
/// </summary>
internal sealed class KeyspaceObservers(IKeyspaceObserver[] observers) : IKeyspaceObserver
{
    public IReadOnlyList<IKeyspaceObserver> Observers => observers;

    public void OnModified(ReadOnlySpan<byte> key)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnModified(key);
    }

    public void OnExpired(ReadOnlySpan<byte> key)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnExpired(key);
    }

    public void OnFlushed()
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnFlushed();
    }

    public void OnEvent(int database, EventClass kind, ReadOnlySpan<byte> name, ReadOnlySpan<byte> key)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnEvent(database, kind, name, key);
    }

    public void OnFieldChanged(ReadOnlySpan<byte> field)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnFieldChanged(field);
    }

    public void OnAllFieldsExpiring(HashValue hash)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnAllFieldsExpiring(hash);
    }

    public void OnFieldExpiring(int database, ReadOnlySpan<byte> key, ReadOnlySpan<byte> field)
    {
        foreach (IKeyspaceObserver observer in observers)
            observer.OnFieldExpiring(database, key, field);
    }
}
