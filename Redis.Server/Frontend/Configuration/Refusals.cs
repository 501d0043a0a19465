namespace Redis.Server.Frontend;

/// <summary>Collects what is wrong with a configuration, so that people hear all of it at once.</summary>
internal sealed class Refusals
{
    private readonly List<ConfigurationException> _found = [];

    public bool AreNone => _found.Count == 0;

    public void Add(ConfigurationException refusal) => _found.Add(refusal);

    /// <summary>Does a step of the check; the next one is done even if it fails.</summary>
    public void Try(Action check)
    {
        try
        {
            check();
        }
        catch (ConfigurationException refusal)
        {
            _found.Add(refusal);
        }
    }

    /// <exception cref="ConfigurationException">Something was found; it says all of it.</exception>
    public void ThrowIfAny()
    {
        if (!AreNone)
            throw _found.Count == 1 ? _found[0] : new ConfigurationException(_found);
    }
}
