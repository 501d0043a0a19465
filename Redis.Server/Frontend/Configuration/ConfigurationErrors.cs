namespace Redis.Server.Frontend.Configuration;

/// <summary>Collects configuration errors, so that all of them are reported together.</summary>
internal sealed class ConfigurationErrors
{
    private readonly List<ConfigurationException> _errors = [];

    public bool IsEmpty => _errors.Count == 0;

    public void Add(ConfigurationException error) => _errors.Add(error);

    /// <summary>Runs a validation step and records its error instead of propagating it.</summary>
    public void Try(Action check)
    {
        try
        {
            check();
        }
        catch (ConfigurationException error)
        {
            _errors.Add(error);
        }
    }

    /// <exception cref="ConfigurationException">Errors were recorded. The exception lists all of them.</exception>
    public void ThrowIfAny()
    {
        if (!IsEmpty)
            throw _errors.Count == 1 ? _errors[0] : new ConfigurationException(_errors);
    }
}
