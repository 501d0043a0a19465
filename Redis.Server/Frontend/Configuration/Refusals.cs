namespace Redis.Server.Frontend;

/// <summary>Collects configuration errors, so that all of them are reported together.</summary>
internal sealed class Refusals
{
    private readonly List<ConfigurationException> _found = [];

    public bool AreNone => _found.Count == 0;

    public void Add(ConfigurationException error) => _found.Add(error);

    /// <summary>Runs a validation step and records its error instead of propagating it.</summary>
    public void Try(Action check)
    {
        try
        {
            check();
        }
        catch (ConfigurationException error)
        {
            _found.Add(error);
        }
    }

    /// <exception cref="ConfigurationException">Errors were recorded. The exception lists all of them.</exception>
    public void ThrowIfAny()
    {
        if (!AreNone)
            throw _found.Count == 1 ? _found[0] : new ConfigurationException(_found);
    }
}
