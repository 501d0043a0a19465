using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Reflection;
using System.Security.Authentication;
using Microsoft.Extensions.Logging.Abstractions;
using StackExchange.Redis;
using StackExchange.Redis.Configuration;

namespace Redis.Server.InProcess;

/// <summary>
/// The callbacks that TrustIssuer, SetUserPemCertificate, the events CertificateValidation and CertificateSelection,
/// and the library's environment variables set. Only later releases of version 3 let others read them.
/// </summary>
internal sealed record CertificateCallbacks(
    RemoteCertificateValidationCallback? Validate, LocalCertificateSelectionCallback? Select)
{
    // These members are public. They are found by name, because this assembly is compiled against version 2.8.
    private static readonly Type? View =
        Type.GetType("StackExchange.Redis.Configuration.TlsOptions, StackExchange.Redis");

    private static readonly ConstructorInfo? CreateView = View?.GetConstructor([typeof(ConfigurationOptions)]);
    private static readonly PropertyInfo? Validation = View?.GetProperty("CertificateValidationCallback");
    private static readonly PropertyInfo? Selection = View?.GetProperty("CertificateSelectionCallback");

    private static bool AreReadable => CreateView is not null && Validation is not null && Selection is not null;

    /// <exception cref="NotSupportedException">The options have a callback that cannot be read.</exception>
    public static void RequireReadable(ConfigurationOptions options)
    {
        if (!AreReadable && HasAny(options))
        {
            throw new NotSupportedException(
                "UseRedisOnRaft cannot read TrustIssuer or the certificate callbacks in this version of "
                + "StackExchange.Redis. Use SslClientAuthenticationOptions instead, or version 3.4 or later.");
        }
    }

    public static CertificateCallbacks Of(ConfigurationOptions options)
    {
        if (!AreReadable)
            return new CertificateCallbacks(Validate: null, Select: null);

        object view = CreateView!.Invoke([options]);
        return new CertificateCallbacks((RemoteCertificateValidationCallback?)Validation!.GetValue(view),
            (LocalCertificateSelectionCallback?)Selection!.GetValue(view));
    }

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

    /// <summary>
    /// Lets the library begin a handshake in memory, with both callbacks in its SslClientAuthenticationOptions. If it
    /// has one of its own too, SslStream refuses the conflict before it sends anything. All that happens before
    /// ConnectAsync returns, and a library that behaved otherwise would count as having a callback.
    /// </summary>
    private static bool HasAny(ConfigurationOptions options)
    {
        SilentTunnel tunnel = new();
        ConfigurationOptions trial = options.Clone();
        trial.EndPoints.Clear();
        trial.EndPoints.Add(new ClusterEndPoint([]));
        trial.Tunnel = tunnel;
        trial.Ssl = true;
        trial.SslClientAuthenticationOptions = static host => new SslClientAuthenticationOptions
        {
            TargetHost = host,
            RemoteCertificateValidationCallback = static (_, _, _, _) => false,
            LocalCertificateSelectionCallback = static (_, _, _, _, _) => null!,
        };
        trial.ServiceName = null;
        trial.ResolveDns = false;
        trial.AbortOnConnectFail = true;
        trial.ConnectRetry = 1;
        trial.ConnectTimeout = 1;
        trial.LoggerFactory = NullLoggerFactory.Instance;
        _ = ConnectionMultiplexer.ConnectAsync(trial).ContinueWith(static failed => failed.Exception,
            CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default);
        return !tunnel.WasWritten;
    }

    private sealed class SilentTunnel : Tunnel
    {
        public bool WasWritten { get; private set; }

        public override ValueTask<EndPoint?> GetSocketConnectEndpointAsync(
            EndPoint endpoint, CancellationToken cancellationToken) => default;

        public override ValueTask<Stream?> BeforeAuthenticateAsync(
            EndPoint endpoint, ConnectionType connectionType, Socket? socket, CancellationToken cancellationToken) =>
            new(new Sink(this));

        private sealed class Sink(SilentTunnel tunnel) : MemoryStream
        {
            // A class that is derived from MemoryStream gets all its writes here.
            public override void Write(byte[] buffer, int offset, int count) => tunnel.WasWritten = true;
        }
    }
}
