using System.Net.Security;
using System.Reflection;
using System.Security.Authentication;
using StackExchange.Redis;

namespace Redis.Server.InProcess;

/// <summary>
/// The callbacks that TrustIssuer, SetUserPemCertificate, the events CertificateValidation and CertificateSelection,
/// and the library's environment variables set.
/// </summary>
/// <remarks>
/// Later releases of version 3 publish them. Those from 2.8.16 until then all have the same internal members, and
/// cannot change any more. With a release that has neither, the package refuses TLS.
/// </remarks>
internal sealed record CertificateCallbacks(
    RemoteCertificateValidationCallback? Validate, LocalCertificateSelectionCallback? Select)
{
    private const string Validation = "CertificateValidationCallback";
    private const string Selection = "CertificateSelectionCallback";

    // The public view is found by name too, because this assembly is compiled against version 2.8.
    private static readonly Type? View =
        Type.GetType("StackExchange.Redis.Configuration.TlsOptions, StackExchange.Redis");

    private static readonly Type? Connection =
        Type.GetType("StackExchange.Redis.PhysicalConnection, StackExchange.Redis");

    /// <exception cref="NotSupportedException">The callbacks cannot be read.</exception>
    public static CertificateCallbacks Of(ConfigurationOptions options) => new(
        (RemoteCertificateValidationCallback?)Read(options, Validation, "GetAmbientIssuerCertificateCallback"),
        (LocalCertificateSelectionCallback?)Read(options, Selection, "GetAmbientClientCertificateCallback"));

    public void AddTo(SslClientAuthenticationOptions tls)
    {
        tls.RemoteCertificateValidationCallback = OneOf(tls.RemoteCertificateValidationCallback, Validate);
        tls.LocalCertificateSelectionCallback = OneOf(tls.LocalCertificateSelectionCallback, Select);
    }

    /// <summary>The library refuses such a conflict too, so neither check is silently skipped.</summary>
    private static T? OneOf<T>(T? first, T? second)
        where T : Delegate =>
        first is null || second is null || first.Equals(second) ? first ?? second
            : throw new AuthenticationException(
                "A TLS callback is set both in SslClientAuthenticationOptions and in the ConfigurationOptions.");

    private static object? Read(ConfigurationOptions options, string property, string environmentReader)
    {
        if (View?.GetConstructor([typeof(ConfigurationOptions)]) is { } view && View.GetProperty(property) is { } shown)
            return shown.GetValue(view.Invoke([options]));

        PropertyInfo? own =
            typeof(ConfigurationOptions).GetProperty(property, BindingFlags.Instance | BindingFlags.NonPublic);
        MethodInfo? ambient = Connection?.GetMethod(environmentReader, BindingFlags.Static | BindingFlags.NonPublic);
        if (own is null || ambient is null)
        {
            throw new NotSupportedException("UseRedisOnRaft cannot read the certificate callbacks in this version of "
                + "StackExchange.Redis, and so does not use TLS with it. Use version 3.4 or later.");
        }

        return own.GetValue(options) ?? ambient.Invoke(obj: null, parameters: null);
    }
}
